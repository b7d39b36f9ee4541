//! Makes a knowledge bundle and signs it (ADR 0017).

use std::fs;

use belay_checks::{Bundle, Counts, Knowledge};
use minisign::SecretKey;
use toml::value::Datetime;
use toml::{Table, Value};

use crate::advisories::read_records;
use crate::options::Options;

const USAGE: &str =
    "cargo xtask bundle --serial N --date YYYY-MM-DD --key minisign.key --out FILE [--osv DIR] [--add FILE.toml]";

/// The bundle has the advisories of this tree and of `--osv`, the tested versions of add-ons, and the entries of each `--add`.
pub fn run(arguments: &[String]) -> Result<String, String> {
    let options = Options::new(arguments, USAGE)?;
    let (key, out): (String, String) = (options.one("--key")?, options.one("--out")?);
    let text = text(&options)?;
    // Belay would refuse it only after it was published.
    let bundle = Bundle::parse(&text).map_err(|error| error.to_string())?;
    let comment = format!("belay knowledge {} of {}", bundle.serial, bundle.date);
    let signature = minisign::sign(None, &secret_key(&key)?, text.as_bytes(), Some(&comment), None)
        .map_err(|error| format!("could not sign with {key}: {error}"))?;
    for (file, content) in [(out.clone(), text), (format!("{out}.minisig"), signature.into_string())] {
        fs::write(&file, content).map_err(|error| format!("could not write {file}: {error}"))?;
    }
    let Counts { advisories, rules, .. } = Counts::of_bundle(&bundle);
    Ok(format!("written: {out} and {out}.minisig, with {advisories} advisories and {rules} rules"))
}

fn text(options: &Options<'_>) -> Result<String, String> {
    let (serial, date): (u32, Datetime) = (options.one("--serial")?, options.one("--date")?);
    let knowledge = Knowledge::embedded().map_err(|error| error.to_string())?;
    let (mut list, optional) = (knowledge.advisories, Bundle::optional_part(&knowledge.tested));
    if list.add_osv(&read_records(&options.all("--osv"))?) > 0 {
        list.as_of = options.one("--date")?;
    }
    let mut entries = Table::new();
    entries.insert("advisory".into(), Value::try_from(list.entries()).map_err(|error| error.to_string())?);
    for file in options.all("--add") {
        let text = fs::read_to_string(file).map_err(|error| format!("{file}: {error}"))?;
        for (key, value) in text.parse::<Table>().map_err(|error| format!("{file}: {error}"))? {
            match (entries.get_mut(&key), value) {
                (Some(Value::Array(there)), Value::Array(more)) => there.extend(more),
                (Some(_), _) => return Err(format!("{file}: an earlier file has `{key}` already")),
                (None, value) => drop(entries.insert(key, value)),
            }
        }
    }
    let as_of = list.as_of;
    Ok(format!(
        "belay = \"knowledge/v1\"\nserial = {serial}\ndate = {date}\nadvisories-as-of = {as_of}\n{entries}\n{optional}"
    ))
}

/// For a key with a password, minisign asks on the terminal.
fn secret_key(file: &str) -> Result<SecretKey, String> {
    let text = fs::read_to_string(file).map_err(|error| format!("could not read {file}: {error}"))?;
    SecretKey::from_unencrypted_box(text.clone().into())
        .or_else(|_| SecretKey::from_box(text.into(), None))
        .map_err(|error| format!("could not open {file} as a secret key of minisign: {error}"))
}

#[cfg(test)]
mod tests {

    use belay_knowledge::{KnowledgeStore, Known, SignedBundle};
    use belay_releases::Origin;
    use minisign::KeyPair;

    use super::*;

    const OSV: &str =
        r#"{"id": "CVE-2099-1", "affected": [{"package": {"name": "github.com/k3s-io/k3s"}, "versions": ["1.36.3"]}]}"#;
    const RULE: &str = "[[rule]]\nid = \"ours\"\ntitle = \"t\"\nseverity = \"warn\"\nscope = \"cluster\"\nwhen = \"true\"\n\
        means = \"m\"\nfix = \"f\"\nsources = [\"https://example.com/\"]\nas_of = 2026-12-01\n";

    #[tokio::test]
    async fn belay_installs_what_the_task_makes() {
        let (dir, keys) = (tempfile::tempdir().unwrap(), KeyPair::generate_unencrypted_keypair().unwrap());
        let path = |name: &str| dir.path().join(name).display().to_string();
        fs::write(path("key"), keys.sk.to_box(None).unwrap().into_string()).unwrap();
        fs::write(path("a.json"), OSV).unwrap();
        let make = |rule: &str| {
            fs::write(path("rule.toml"), rule).unwrap();
            let files = [("--key", "key"), ("--out", "bundle"), ("--osv", "a.json"), ("--add", "rule.toml")];
            let files = files.into_iter().flat_map(|(option, name)| [option.to_owned(), path(name)]);
            run(&files.chain(["--serial", "4", "--date", "2026-12-01"].map(String::from)).collect::<Vec<_>>())
        };
        assert!(make(&RULE.replace("true", "moon")).unwrap_err().contains("moon"));
        assert!(!dir.path().join("bundle").exists());
        make(RULE).unwrap();
        assert!(fs::read_to_string(path("bundle")).unwrap().contains("\n#optional id = \"argo-cd\"\n"));

        let (state, today) = (dir.path().join("state"), "2026-12-02".parse().unwrap());
        let build = Knowledge::embedded().unwrap();
        let signed = SignedBundle::fetch(&Origin::Directory(path("bundle").into())).await.unwrap();
        let (store, key) = (KnowledgeStore::in_state_dir(&state).unwrap(), keys.pk.to_base64().parse().unwrap());
        assert!(store.install(&signed, None, false, build.clone(), today).is_err(), "it is not the project's key");
        store.install(&signed, Some(&key), false, build.clone(), today).unwrap();
        let known = Known::load(&state, build.clone(), today).knowledge;
        assert!(known.rule("ours").is_some());
        let is_new = |advisory: &&belay_checks::Advisory| !build.advisories.entries().contains(advisory);
        let new: Vec<&str> = known.advisories.entries().iter().filter(is_new).map(|it| it.id.as_str()).collect();
        assert_eq!(new, ["CVE-2099-1"]);
    }
}
