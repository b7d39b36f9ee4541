use super::*;

/// Each range as `VERSION OLDEST-NEWEST`.
fn listed(ranges: &[TestedRange]) -> Vec<String> {
    ranges.iter().map(|it| format!("{} {}-{}", it.version, it.oldest, it.newest)).collect()
}

fn read(id: &str, name: &str, text: &str) -> Vec<String> {
    let reader = READERS.iter().find(|reader| reader.id == id).unwrap();
    listed(&(reader.read)(text, SoftwareVersion::parse(name)))
}

#[test]
fn tables_give_only_released_versions_and_only_minors_of_kubernetes() {
    let releases = "## Now\n| Release | Date | Kubernetes / OpenShift |\n|:-:|---|---|\n| [7.2][] | 1.5. | 1.40 → 1.42 / 4.50 |\n\n\
        ## Upcoming\n| Release | Kubernetes |\n|---|---|\n| 7.3 | 1.41 → 1.43 |\n\n\
        ## Others\n| Vendor | Kubernetes |\n|---|---|\n| 9.9 | 1.10 |\n\n\
        | Release | Kubernetes |\n|---|---|\n| [7.0 LTS][] | 1.9 → 1.40 |\n";
    assert_eq!(read("cert-manager", "table", releases), ["7.2 40-42", "7.0 9-40"]);
    let two_columns = "| Version | Kubernetes | Tested only | Postgres |\n|-|-|-|-|\n| 7.1.x | 1.41, 1.42 | 1.43, 1.39 | 1.2 |\n\
        | main | 1.50 | | |\n";
    assert_eq!(read("cloudnative-pg", "table", two_columns), ["7.1 39-43"]);
    let by_patch =
        "| Ok | Ingress-NGINX version | k8s |\n|-|-|-|\n| y | **v7.1.2** | 1.41, 1.40 |\n| | v7.1.0-beta.0 | 1.39 |\n";
    assert_eq!(read("ingress-nginx", "table", by_patch), ["7.1.2 40-41"]);
    for (id, title) in [
        ("argo-cd", "Argo CD version"),
        ("envoy-gateway", "Envoy Gateway version"),
        ("external-secrets", "ESO Version"),
    ] {
        let text = format!("| {title} | Proxy | Kubernetes version |\n|-|-|-|\n| v7.1 | v1.60.0 | v1.41-1.42 |\n");
        assert_eq!(read(id, "table", &text), ["7.1 41-42"], "{id}");
    }
}

#[test]
fn the_document_of_one_release_gives_its_range() {
    for (id, text) in [
        (
            "longhorn",
            "### Kubernetes Version\nNot below v1.2.\n| Release | Date\n|--|--\n| 1.42 | 1.1.\n| 1.40 | x\n### Next\n| 1.99 |\n",
        ),
        (
            "cilium",
            "+--+\n| k8s Version | API |\n+--+\n| | v1.2 |\n| 1.40, 1.41, 1.42 | x |\n+--+\n\nNext\n====\n| 1.99 |\n",
        ),
        ("calico", "Run against the following Kubernetes versions:\n\n- v1.40\n* 1.42\n\nNot on v1.2.\n- 1.99\n"),
        ("rook", "Needs Helm 1.2.\nUse Kubernetes versions **v1.40** through **v1.42**.\n"),
    ] {
        assert_eq!(read(id, "7.1", text), ["7.1 40-42"], "{id}");
    }
}

#[test]
fn a_cycle_without_an_upper_bound_has_no_range() {
    let text = "releases:\n  - releaseCycle: \"7.2\"\n    latest: \"1.99.0\"\n    supportedK8sVersions: 1.40 - 1.42 # not 1.43\n\
        \n  - releaseCycle: \"7.1\"\n    supportedKubernetesVersions: \"1.39+\"\n";
    assert_eq!(read("kyverno", "table", text), ["7.2 40-42"]);
}

#[test]
fn a_failing_reader_keeps_its_rows_and_says_so() {
    let entry = |id: &str| {
        format!(
            "[[tested]]\nid = \"{id}\"\nsource = \"s\"\nas_of = 2030-01-01\nranges = [{{ version = \"7.0\", oldest = 38, newest = 40 }}]\n"
        )
    };
    let old = TestedVersions::parse_all(&["calico", "keda", "rook"].map(entry).concat()).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let sentence = "Kubernetes versions v1.40 through v1.42";
    for (file, text) in [
        ("calico/date", "2030-02-02\n"),
        ("calico/7.1", "The page has moved."),
        ("rook/date", "2030-02-02\n"),
        ("rook/7.1.0", sentence),
        ("rook/7.1.1", sentence),
    ] {
        let path = dir.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let (table, notes) = renew(&old, dir.path());
    assert_eq!(table[..2], old[..2]);
    assert_eq!(listed(&table[2].ranges), ["7.0 38-40", "7.1.0 40-42"]);
    assert_eq!(table[2].as_of.to_string(), "2030-02-02");
    assert_eq!(notes.len(), READERS.len() - 1);
    assert!(
        notes[1].starts_with("calico could not be read, and keeps its rows of 2030-01-01: 7.1 has no"),
        "{notes:?}"
    );
    assert_eq!(TestedVersions::parse_all(&table[2].to_string()).unwrap(), table[2..]);
}

#[test]
fn belay_recognises_every_add_on_that_has_a_reader() {
    let known = include_str!("../../../core/checks/knowledge/software.toml");
    for reader in &READERS {
        assert!(known.contains(&format!("id = \"{}\"", reader.id)), "{}", reader.id);
    }
}
