use std::path::Path;

use belay_journal::audit::AuditLine;

use crate::records::run_dir::RunDir;

impl RunDir {
    /// Sends the hash of the last record, which covers all earlier records, to this machine's audit trail. The nodes
    /// log each change themselves.
    pub fn send_to_audit_trail(&self) {
        let Ok(journal) = belay_journal::verify(&self.journal_path()) else { return };
        let by = belay_journal::this_process();
        let line =
            AuditLine::of_run(&self.id()).with_record(journal.records, &journal.last).with("event", Some("journal"));
        line.with("user", Some(format!("{}@{}", by.user, by.host))).send(Path::new("/run"));
    }
}
