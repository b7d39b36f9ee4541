//! Checks that Belay and K3s make the same flags of many generated configurations. `lab/k3s-imitation/face/configurations`
//! writes them to a file that `BELAY_CONFIGURATIONS` names; `./dev test` does both.

use belay_config::{ConfigFile, Merged};

#[derive(serde::Deserialize)]
struct Configuration {
    files: Vec<String>,
    /// `None` if K3s does not start with these files.
    flags: Option<Vec<String>>,
}

fn flags(files: &[String]) -> Option<Vec<String>> {
    let mut merged = Merged::default();
    for (name, text) in (0..).zip(files) {
        merged.add(&ConfigFile { name: format!("{name}.yaml"), text: text.clone() }).ok()?;
    }
    Some(merged.arguments())
}

#[test]
#[ignore = "needs configurations that were generated"]
fn belay_reads_configurations_as_k3s_does() {
    let path = std::env::var("BELAY_CONFIGURATIONS").unwrap();
    let text = std::fs::read_to_string(path).unwrap();
    let all: Vec<Configuration> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let differing: Vec<&Configuration> = all.iter().filter(|config| flags(&config.files) != config.flags).collect();
    for config in differing.iter().take(5) {
        let files = config.files.join("\n=== next file\n");
        eprintln!("{files}\nK3s:   {:?}\nBelay: {:?}\n", config.flags, flags(&config.files));
    }
    let valid = all.iter().filter(|config| config.flags.is_some()).count();
    assert!(valid * 2 > all.len(), "K3s starts with only {valid} of {} configurations: too few to compare", all.len());
    assert_eq!(differing.len(), 0, "Belay reads these of {} configurations differently from K3s", all.len());
}
