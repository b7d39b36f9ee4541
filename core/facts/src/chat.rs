/// Prevents a text from mentioning people in a chat or a ticket, as `@channel` would, and from hiding a link behind a label.
///
/// A zero-width space disables both. An address such as `pi@192.0.2.7` mentions nobody, so it is left unchanged.
#[must_use]
pub fn without_mentions(text: &str) -> String {
    let mut without_mentions = String::with_capacity(text.len());
    let mut before = ' ';
    for character in text.chars() {
        without_mentions.push(character);
        if character == '@' && !before.is_alphanumeric() {
            without_mentions.push('\u{200b}');
        }
        before = character;
    }
    // Discord recognises `@everyone` and `@here` even in the middle of a word.
    without_mentions
        .replace("@everyone", "@\u{200b}everyone")
        .replace("@here", "@\u{200b}here")
        .replace("](", "]\u{200b}(")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mentions_and_links_are_defused_and_addresses_stay() {
        let without_mentions = without_mentions("@channel `@all` x@everyone [a](b) ssh pi@node");
        assert_eq!(without_mentions.replace('\u{200b}', "_"), "@_channel `@_all` x@_everyone [a]_(b) ssh pi@node");
    }
}
