//! Reads `registries.yaml`, in which K3s is given its registry mirrors.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use belay_config::{decoded, refusal_of_registries};
use belay_facts::RegistryMirror;

use crate::facts::discovery::Installation;
use crate::files::node_paths::NodePaths;
use crate::files::yaml::{Leaf, leaves};

/// The path of `registries.yaml`, or of the file that the configuration names instead.
pub(crate) fn registries_file(places: &NodePaths, found: Option<&Installation>) -> PathBuf {
    let named = found.and_then(|found| found.config.last("private-registry")).filter(|path| !path.is_empty());
    named.map_or_else(|| places.etc.join("rancher/k3s/registries.yaml"), PathBuf::from)
}

/// Why K3s cannot read `registries.yaml`. Then no version of K3s starts its agent (`pkg/agent/config` of K3s), not even
/// the running one.
pub(crate) fn refusal(places: &NodePaths, found: &Installation) -> Option<String> {
    let path = registries_file(places, Some(found));
    let why = match fs::read(&path) {
        Ok(bytes) => match decoded(&bytes) {
            Some(text) => refusal_of_registries(&text),
            None => Some("it is neither UTF-8 nor UTF-16 with a byte order mark".to_owned()),
        },
        // Usually only root may read the file, and K3s runs as root.
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => None,
        Err(error) => Some(error.to_string()),
    };
    why.map(|why| format!("{}: {why}", path.display()))
}

/// The mirrors in `registries.yaml`. Empty if the file is missing, `None` if it cannot be read or is not YAML.
pub(crate) fn mirrors(places: &NodePaths, found: Option<&Installation>) -> Option<Vec<RegistryMirror>> {
    match fs::read(registries_file(places, found)) {
        Ok(bytes) => mirrors_in(&decoded(&bytes)?),
        Err(error) => (error.kind() == ErrorKind::NotFound).then(Vec::new),
    }
}

/// Reads only `mirrors`, because `configs` contains passwords.
fn mirrors_in(text: &str) -> Option<Vec<RegistryMirror>> {
    let mut found: Vec<RegistryMirror> = Vec::new();
    for Leaf { path, value, .. } in leaves(text)? {
        let [top, name, rest @ ..] = path.as_slice() else { continue };
        if top != "mirrors" {
            continue;
        }
        if found.last().is_none_or(|mirror| mirror.name != *name) {
            found.push(RegistryMirror { name: name.clone(), endpoints: Vec::new(), unknown: Vec::new() });
        }
        let key = rest.first().map(String::as_str).unwrap_or_default();
        if !matches!(key, "" | "endpoint" | "rewrite")
            && let Some(mirror) = found.last_mut().filter(|mirror| !mirror.unknown.iter().any(|known| known == key))
        {
            mirror.unknown.push(key.to_owned());
        }
        if key == "endpoint" && !value.is_empty() {
            let (scheme, address) =
                value.split_once("://").map_or((None, value.as_str()), |(s, address)| (Some(s), address));
            let address = address.rsplit_once('@').map_or(address, |(_, address)| address);
            let endpoint = scheme.map_or_else(|| address.to_owned(), |scheme| format!("{scheme}://{address}"));
            if let Some(mirror) = found.last_mut() {
                mirror.endpoints.push(endpoint);
            }
        }
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirrors_are_shown_without_passwords() {
        let text = "mirrors:\n  docker.io:\n    endpoint:\n      - \"https://ada:s3cret@mirror.lan:5000\"\n      - http://b.lan\n    \
            rewrite: {\"^rancher/(.*)\": \"x/$1\"}\n  registry.k8s.io:\n  \"*\":\n    endpoint: [c.lan]\n\
            configs:\n  mirror.lan:5000:\n    auth: {username: ada, password: s3cret}\n";
        let mirrors = mirrors_in(text).unwrap();
        assert!(!format!("{mirrors:?}").contains("s3cret"));
        let shown: Vec<String> = mirrors.iter().map(|m| format!("{} {}", m.name, m.endpoints.join(" "))).collect();
        assert_eq!(shown, ["docker.io https://mirror.lan:5000 http://b.lan", "registry.k8s.io ", "* c.lan"]);
        let plural = mirrors_in("mirrors:\n  docker.io:\n    endpoints: [a, b]\n").unwrap();
        assert_eq!((plural[0].endpoints.len(), plural[0].unknown.join(" ")), (0, "endpoints".to_owned()));
        assert_eq!(mirrors_in("mirrors: [\n"), None);
        assert_eq!(mirrors_in(""), Some(Vec::new()));
    }
}
