use belay_facts::Digest;

use super::ReleaseError;

/// Finds the sum of `name` in a `sha256sum-<arch>.txt`, whose lines have 64 hex digits, spaces and a name. The order of
/// the lines differs between releases of K3s, so only the name counts.
///
/// # Errors
/// If the text is not such a list, or does not have the name.
pub(crate) fn find(text: &str, name: &str, origin: &str) -> Result<Digest, ReleaseError> {
    let found = entries(text, origin)?.into_iter().rfind(|(file, _)| *file == name);
    found
        .map(|(_, digest)| digest)
        .ok_or_else(|| ReleaseError::NotListed { origin: origin.to_owned(), name: name.to_owned() })
}

/// All names with their sums.
pub(crate) fn entries<'a>(text: &'a str, origin: &str) -> Result<Vec<(&'a str, Digest)>, ReleaseError> {
    let entry = |line: &'a str| {
        let parts = line.split_once(char::is_whitespace);
        let parsed = parts.and_then(|(sum, file)| Some((file.trim_start().trim_start_matches('*'), sum.parse().ok()?)));
        parsed.ok_or_else(|| ReleaseError::NoSums {
            origin: origin.to_owned(),
            begins: line.chars().filter(|c| !c.is_control()).take(40).collect(),
        })
    };
    text.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|line| !line.is_empty()).map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_is_found_by_name() {
        let (a, b) = (Digest::of(b"a"), Digest::of(b"b"));
        let text = format!("{}  k3s-airgap-images-amd64.tar\n{}  k3s\n", a.hex(), b.hex());
        assert_eq!(find(&text, "k3s", "x").unwrap(), b);
        assert_eq!(find(&format!("{} *k3s\n", a.hex()), "k3s", "x").unwrap(), a);
        assert!(matches!(find(&text, "k3s-arm64", "x"), Err(ReleaseError::NotListed { .. })));
        assert!(matches!(find("", "k3s", "x"), Err(ReleaseError::NotListed { .. })));
    }

    #[test]
    fn a_web_page_is_refused_as_a_list_of_sums() {
        let page = "<!DOCTYPE html>\n<html>Not found</html>";
        let error = find(page, "k3s", "https://mirror/x").unwrap_err();
        assert!(error.to_string().contains("<!DOCTYPE html>"), "{error}");
    }
}
