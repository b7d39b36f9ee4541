use belay_facts::{InventoryKind, ObjectFacts};

use crate::{Mark, Style};

/// One line that says how many objects were read, from where, and how old that copy is. Empty if they could not be
/// read, because a note then gives the reason. A brief output omits the usual case, the live datastore.
#[must_use]
pub fn objects_text(objects: &ObjectFacts, now: jiff::Timestamp, style: Style) -> String {
    let inventory = match objects {
        ObjectFacts::Read(inventory)
            if style.brief && matches!(inventory.source.kind, InventoryKind::Online | InventoryKind::Api) =>
        {
            return String::new();
        }
        ObjectFacts::Read(inventory) => inventory,
        ObjectFacts::OnlyHelm(_) => {
            return style.paragraph(Mark::Known, "only Helm's releases were read; --objects reads all objects");
        }
        ObjectFacts::Unread { .. } => return String::new(),
    };
    let from = match inventory.source.kind {
        InventoryKind::Backup => "a Belay backup",
        InventoryKind::Snapshot => "a K3s snapshot",
        InventoryKind::Online => "the live datastore",
        InventoryKind::Api => "the API",
    };
    let age = now.as_second().saturating_sub_unsigned(inventory.source.taken_at_unix);
    let age = match age {
        ..=120 => "now".to_owned(),
        121..=7200 => format!("{} minutes ago; --objects=now reads again", age / 60),
        _ => format!("{} hours ago; --objects=now reads again", age / 3600),
    };
    let encrypted = match inventory.encrypted {
        0 => String::new(),
        encrypted => format!(", {encrypted} more are encrypted"),
    };
    style.paragraph(Mark::Known, &format!("{} objects read{encrypted}: {from}, {age}", inventory.objects))
}

#[cfg(test)]
mod tests {
    use belay_facts::{Facts, HelmReleases};

    use super::*;

    const STYLE: Style = Style { ascii: false, color: false, width: 200, brief: false };

    #[test]
    fn the_line_has_the_source_and_its_age() {
        let base: serde_json::Value =
            serde_json::from_str(include_str!("../../../core/checks/fixtures/base.json")).unwrap();
        let facts = Facts::from_json(&base["facts"].to_string()).unwrap();
        let Some(ObjectFacts::Read(mut inventory)) = facts.objects else { panic!("the fixture has objects") };
        let mut line = |kind, encrypted, age: u64| {
            inventory.source.kind = kind;
            inventory.encrypted = encrypted;
            inventory.source.taken_at_unix = u64::try_from(facts.taken_at.as_second()).unwrap() - age;
            let text = objects_text(&ObjectFacts::Read(inventory.clone()), facts.taken_at, STYLE);
            text.trim().to_owned()
        };
        assert!(line(InventoryKind::Online, 0, 0).ends_with("311 objects read: the live datastore, now"));
        let backup = line(InventoryKind::Backup, 4, 7300);
        assert!(backup.ends_with(
            "311 objects read, 4 more are encrypted: a Belay backup, 2 hours ago; --objects=now reads again"
        ));
        let unread = ObjectFacts::Unread { why: String::new(), helm: HelmReleases::default() };
        assert_eq!(objects_text(&unread, facts.taken_at, STYLE), "");
        let only_helm = ObjectFacts::OnlyHelm(HelmReleases::default());
        assert!(objects_text(&only_helm, facts.taken_at, STYLE).contains("--objects"));
    }
}
