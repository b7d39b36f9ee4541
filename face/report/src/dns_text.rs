use crate::duration;
use crate::model::Report;

/// How long the cluster's DNS was away, as a sentence without its full stop. `None` if it was not measured.
pub(crate) fn dns_sentence(report: &Report) -> Option<String> {
    let dns = report.dns?;
    let gaps = if report.goal == belay_plan::Goal::Reboot {
        "; each node asked only in its soak"
    } else if report.resumes.is_empty() {
        ""
    } else {
        "; nobody asked while the run was interrupted"
    };
    Some(match dns.failed {
        0 => format!("DNS answered all {} questions{gaps}", dns.asked),
        failed => format!("DNS was away for {}: {failed} of {} questions failed{gaps}", duration(dns.away), dns.asked),
    })
}
