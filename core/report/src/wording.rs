//! Helpers for capitalisation and punctuation when one text is embedded in another.

/// The first next step of a run that needs no attention. It is removed when a real one is added.
pub(crate) const NOTHING_TO_DO: &str = "nothing.";

#[must_use]
pub fn capitalised(text: &str) -> String {
    // A name such as `n1` or `k3s.service` keeps its spelling.
    let is_word = text.split([' ', ':', ',']).next().is_some_and(|word| {
        word.trim_end_matches('.').chars().all(|letter| letter.is_ascii_lowercase())
            && !["etcd", "systemd", "containerd", "kine", "kured", "belay", "kubectl"].contains(&word)
    });
    let mut letters = text.chars();
    match letters.next() {
        Some(first) if is_word => format!("{}{}", first.to_ascii_uppercase(), letters.as_str()),
        _ => text.to_owned(),
    }
}

#[must_use]
pub fn uncapitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| format!("{}{}", first.to_ascii_lowercase(), letters.as_str()))
}

/// The text with one full stop at its end.
pub(crate) fn sentence(text: &str) -> String {
    if text.ends_with(['.', '!', '?', '…']) { text.to_owned() } else { format!("{text}.") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_ordinary_word_gets_a_capital_letter() {
        let texts = ["fix it", "nothing.", "n1 is down", "k3s.service failed", "etcd has no leader", "`belay`", ""];
        let expected = ["Fix it", "Nothing.", "n1 is down", "k3s.service failed", "etcd has no leader", "`belay`", ""];
        assert_eq!(texts.map(capitalised), expected);
    }
}
