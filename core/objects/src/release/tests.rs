use super::*;
use crate::testing::{bytes, entry, meta, packed, record, stored};
use crate::tests::{one, told as inventory_of};

fn apis(record: &[u8], taken: &mut usize) -> Option<Vec<String>> {
    content(record, taken).map(|content| content.apis)
}

fn told(record: &[u8]) -> Option<Vec<String>> {
    apis(record, &mut 0)
}

const MANIFEST: &str = "---\n# Source: web/templates/pdb.yaml\napiVersion: policy/v1beta1\nkind: PodDisruptionBudget\nmetadata:\n  name: web\n---\napiVersion: v1\nkind: Secret\nmetadata:\n  name: s\nstringData:\n  password: canary\n";

#[test]
fn a_record_of_helm_tells_its_unstable_versions_only() {
    assert_eq!(told(&record(MANIFEST)).unwrap(), ["policy/v1beta1 PodDisruptionBudget"]);
    let plain = STANDARD.encode(json_of(MANIFEST));
    assert_eq!(told(plain.as_bytes()), told(&record(MANIFEST)), "an old record is not packed");
}

fn json_of(manifest: &str) -> String {
    format!("{{\"name\":\"web\",\"manifest\":\"{}\"}}", manifest.replace('\n', "\\n"))
}

#[test]
fn what_is_no_record_is_unknown() {
    let whole = record(MANIFEST);
    for end in 0..whole.len() {
        assert_eq!(told(&whole[..end]), None);
    }
    let odd = [&b""[..], b"?", b"aGVsbG8=", b"H4sI", &whole[..whole.len() / 2]];
    assert!(odd.into_iter().all(|odd| told(odd).is_none()));
}

#[test]
fn what_was_packed_comes_out_whole_or_not_at_all() {
    let whole: Vec<u8> = (0..9000_u32).flat_map(|number| number.wrapping_mul(2_654_435_761).to_le_bytes()).collect();
    let gzip = packed(&whole);
    assert!(gunzip(&gzip, whole.len()).as_deref() == Some(&whole[..]));
    assert!(gunzip(&gzip, whole.len() - 1).is_none(), "no more than allowed");
    for at in (0..gzip.len()).step_by(97) {
        assert_eq!(gunzip(&gzip[..at], whole.len()), None, "torn at {at}");
        let mut bent = gzip.clone();
        bent[at] ^= 1 << (at % 8);
        assert!(gunzip(&bent, whole.len()).is_none_or(|out| out == whole), "bent at {at}");
    }
}

#[test]
fn a_bomb_does_not_become_more_than_a_record_can_be_and_many_do_not_take_for_ever() {
    let bomb = STANDARD.encode(packed(&vec![b' '; MAX_DECOMPRESSED_BYTES + 1]));
    assert!(bomb.len() < MAX_RECORD_BYTES, "it is small before");
    let mut taken = 0;
    assert_eq!((apis(bomb.as_bytes(), &mut taken), taken), (None, MAX_DECOMPRESSED_BYTES));
    let mut taken = MAX_TOTAL_DECOMPRESSED_BYTES + 1;
    assert_eq!((told(&record(MANIFEST)).is_some(), apis(&record(MANIFEST), &mut taken)), (true, None));
}

/// A revision of a release in a Secret, as the datastore has it.
fn revision(release: &str, version: u64, status: &str, record: &[u8]) -> (String, Vec<u8>) {
    let labels = [entry(11, "name", release), entry(11, "status", status), entry(11, "version", &version.to_string())];
    let name = format!("sh.helm.release.v1.{release}.v{version}");
    let data = bytes(2, [bytes(1, "release"), bytes(2, record)].concat());
    let content = [meta("shop", &name, &labels), data, bytes(3, "helm.sh/release.v1")];
    (format!("/registry/secrets/shop/{name}"), stored("v1", "Secret", &content))
}

#[test]
fn releases_tell_the_apis_of_their_newest_revision_and_nothing_of_their_values() {
    let old = "apiVersion: policy/v1beta1\nkind: PodDisruptionBudget\nmetadata:\n  name: web\n";
    let secret = "---\napiVersion: v1\nkind: Secret\nstringData: {password: canary-p}\n";
    let both = record(&format!("{old}{secret}"));
    let newer = record(&old.replace("v1beta1", "v1"));
    let rows = [
        revision("web", 2, "deployed", &both),
        revision("web", 1, "superseded", &record(&old.replace("policy/v1beta1", "batch/v1beta1"))),
        revision("moved", 1, "superseded", &both),
        revision("moved", 2, "deployed", &newer),
        revision("gone", 1, "uninstalled", &both),
        revision("torn", 1, "deployed", &both[..both.len() / 2]),
    ];
    for rows in [rows.iter().collect::<Vec<_>>(), rows.iter().rev().collect()] {
        let rows: Vec<_> = rows.into_iter().map(|(key, value)| (key.as_str(), value.clone())).collect();
        let inventory = inventory_of(&rows);
        let releases = inventory.releases.clone().unwrap();
        let told: Vec<_> = releases.iter().map(|one| (one.name.as_str(), one.revision, one.apis.as_deref())).collect();
        let web = ["policy/v1beta1 PodDisruptionBudget".to_owned()];
        assert_eq!(told, [("torn", 1, None), ("web", 2, Some(&web[..]))]);
        assert!(!format!("{inventory:?}").contains("canary"), "{inventory:?}");
    }
    let sealed = ("/registry/secrets/shop/sh.helm.release.v1.x.v1", b"k8s:enc:aescbc:v1:k:\x01".to_vec());
    assert_eq!(inventory_of(&[sealed]).releases, None, "what is encrypted is not known");
}

#[test]
fn only_the_name_and_the_versions_of_a_chart_are_kept() {
    let with_range = |range: &str| {
        let metadata = serde_json::json!({
            "name": "store", "version": "2.1.0", "appVersion": "v7", "kubeVersion": range, "description": "canary",
        });
        let json = serde_json::json!({ "chart": { "metadata": metadata, "values": { "password": "canary" } } });
        STANDARD.encode(packed(json.to_string().as_bytes())).into_bytes()
    };
    let rows = [
        revision("web", 1, "superseded", &with_range("<1.30")),
        revision("web", 2, "deployed", &with_range("< 1.36.0-0")),
        revision("gone", 1, "uninstalled", &with_range("<1.30")),
        revision("torn", 1, "deployed", b"H4sI"),
    ];
    let rows: Vec<_> = rows.iter().map(|(key, value)| (key.as_str(), value.clone())).collect();
    let inventory = inventory_of(&rows);
    let expected = serde_json::json!([{
        "namespace": "shop", "name": "web", "chart": "store", "version": "2.1.0", "app_version": "v7",
        "kube_version": "< 1.36.0-0",
    }]);
    assert_eq!(serde_json::json!(inventory.release_charts), expected);
    assert!(!format!("{inventory:?}").contains("canary"), "{inventory:?}");
    let long = content(&with_range(&">1.1 ".repeat(999)), &mut 0).unwrap().chart.unwrap().kube_version;
    assert!(long.ends_with('…') && long.chars().count() == MAX_TEXT + 1, "{long}");
}

#[test]
fn a_release_in_a_config_map_is_read_as_well() {
    let text = String::from_utf8(record("apiVersion: batch/v1beta1\nkind: CronJob\n")).unwrap();
    let json = format!(
        r#"{{"apiVersion":"v1","kind":"ConfigMap","metadata":{{"name":"sh.helm.release.v1.web.v1","namespace":"shop","labels":{{"name":"web","version":"1","status":"deployed"}}}},"data":{{"release":"{text}"}}}}"#
    );
    let releases = one(json.into_bytes()).releases.unwrap();
    assert_eq!(releases[0].apis.as_deref(), Some(&["batch/v1beta1 CronJob".to_owned()][..]));
}

#[test]
fn apis_are_named_of_every_document() {
    let text = "apiVersion: policy/v1beta1\nkind: PodDisruptionBudget\nmetadata:\n  kind: no\n---\n# c\nkind: \"Service\"\napiVersion: v1 # core\n---\nkind: List\n";
    assert_eq!(named_apis(text), ["policy/v1beta1 PodDisruptionBudget", "v1 Service"]);
    assert_eq!(named_apis(""), [""; 0]);
}
