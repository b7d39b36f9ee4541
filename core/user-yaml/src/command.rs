//! Parses a command in a user's file. Belay runs it without a shell, so shell syntax is rejected.

use serde::Deserialize;

use crate::ListOrOne;

/// The shell operators that are also detected when the command is written as a list.
const OPERATORS: [&str; 7] = ["|", "||", "&&", ";", ">", ">>", "2>&1"];
const SHELLS: [&str; 5] = ["sh", "bash", "dash", "ash", "zsh"];

/// A command, written as a list of arguments or as a single command line.
#[derive(Clone, Debug, Deserialize)]
#[serde(transparent)]
pub struct WrittenCommand(ListOrOne);

impl WrittenCommand {
    /// The program and its arguments.
    ///
    /// # Errors
    /// If the command would behave differently than in a shell. The error says how to fix it.
    pub fn into_words(self) -> Result<Vec<String>, String> {
        let (words, shell_syntax) = match self.0 {
            ListOrOne::List(words) => {
                let shell_syntax = operator_in(&words).map(|operator| format!("`{operator}`"));
                (words, shell_syntax)
            }
            ListOrOne::One(line) => {
                let words = split_words(&line).ok_or("the command has an unclosed quote; close it")?;
                let shell_syntax =
                    find_shell_syntax(line.trim(), words.iter().any(|word| SHELLS.contains(&program_name(word))));
                (words, shell_syntax)
            }
        };
        match shell_syntax {
            Some(shell_syntax) => Err(format!(
                "the command has {shell_syntax}, which only a shell understands; write it as [sh, -c, 'THE COMMAND']"
            )),
            None if words.first().is_none_or(String::is_empty) => {
                Err("the command is empty; specify what to run".to_owned())
            }
            None => Ok(words),
        }
    }
}

/// `shlex` would turn a line continuation into an empty word, so each line is split separately, unless a quote is still open.
fn split_words(text: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut unsplit = String::new();
    for line in text.split(" \\\n") {
        unsplit += line;
        match shlex::split(&unsplit) {
            Some(line_words) => {
                words.extend(line_words);
                unsplit.clear();
            }
            // A quote is still open, so the line continuation is part of the word.
            None => unsplit += " \\\n",
        }
    }
    unsplit.is_empty().then_some(words)
}

fn program_name(word: &str) -> &str {
    word.rsplit('/').next().unwrap_or(word)
}

/// The first argument in the list that was meant as a shell operator.
fn operator_in(words: &[String]) -> Option<&String> {
    let program = words.first().map_or("", |word| program_name(word));
    // `ssh` passes its arguments to a shell. The other commands use these characters in their own syntax.
    if ["ssh", "find", "expr", "tr"].contains(&program) {
        return None;
    }
    // As in `cut -d '|'`.
    let takes_separator = |before: &str| ["-d", "-F", "-t", "-s", "-e", "--delimiter", "--separator"].contains(&before);
    let mut pairs = words.iter().zip(words.iter().skip(1));
    let is_operator =
        |before: &str, word: &str| OPERATORS.contains(&word) && !(word.len() == 1 && takes_separator(before));
    pairs.find(|(before, word)| is_operator(before, word)).map(|(_, word)| word)
}

/// The first piece of syntax in a line that a shell would not pass on literally. `?` and `&` are allowed in a URL. If `quotes_a_script`
/// is set, the command is a shell, which expands the variables in double quotes itself.
fn find_shell_syntax(line: &str, quotes_a_script: bool) -> Option<String> {
    let mut characters = line.chars().peekable();
    let mut quote = None;
    let mut has_words = false;
    let mut is_new_line = false;
    // These describe the current word.
    let mut first_of_word = None;
    let mut is_path = false;
    let mut is_address = false;
    while let Some(character) = characters.next() {
        let next = characters.peek().copied();
        let is_variable =
            character == '`' || character == '$' && next.is_some_and(|c| c.is_alphabetic() || "_({?".contains(c));
        is_address |= character == ':' && next == Some('/') || character == '{' && quote.is_none();
        is_path |= character == '/';
        match (quote, character) {
            (Some(open), _) if open == character => quote = None,
            (Some('\''), _) => {}
            (_, '\\') => drop(characters.next()),
            (Some(_), _) if quotes_a_script || !is_variable => {}
            _ if is_variable => return Some("a variable or a command substitution".to_owned()),
            (_, _) if character.is_whitespace() => {
                (first_of_word, is_path, is_address) = (None, false, false);
                is_new_line |= has_words && character == '\n';
            }
            (_, '#') if first_of_word.is_none() => while characters.next_if(|c| *c != '\n').is_some() {},
            _ if is_new_line => return Some("a second line".to_owned()),
            (_, '|' | ';' | '<' | '>') => return Some(format!("`{character}`")),
            (_, '&') if !is_address && !is_path || next.is_none_or(|c| c == '&' || c.is_whitespace()) => {
                return Some("`&`".to_owned());
            }
            (_, '~') if first_of_word.is_none() => return Some("`~`".to_owned()),
            (_, '*') if is_path && !is_address => return Some("`*`".to_owned()),
            (_, '?') if first_of_word == Some('/') && next == Some('.') => return Some("`?`".to_owned()),
            _ => {
                quote = Some(character).filter(|c| matches!(c, '\'' | '"'));
                first_of_word = first_of_word.or(Some(character));
                has_words = true;
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn line(text: &str) -> Result<Vec<String>, String> {
        WrittenCommand(ListOrOne::One(text.to_owned())).into_words()
    }

    /// Regression: the check `echo bad | grep good` said yes.
    #[test]
    fn what_needs_a_shell_is_refused() {
        for text in [
            "echo bad | grep good",
            "echo bad|grep good",
            "echo ok && false",
            "true; false",
            "echo hi > f",
            "sleep 1 &",
            "echo a\nfalse",
            "echo a # first\nfalse",
            "test -n \"$HOME\"",
            "test -n $(true)",
            "test ! -e ~/failed",
            "test ! -e /srv/*.failed",
            "test ! -e \"../srv\"/*.failed",
            "test ! -e /srv/?.failed",
            "echo ok&false",
            "grep -c \"$PATTERN\" file",
        ] {
            assert!(line(text).unwrap_err().contains("[sh, -c, "), "{text}");
        }
        let list = |words: [&str; 3]| WrittenCommand(ListOrOne::List(words.map(str::to_owned).into())).into_words();
        assert!(list(["echo", "|", "false"]).is_err() && list(["ssh", "|", "false"]).is_ok());
        assert!(list(["echo", ";", "false"]).is_err() && list(["cut", "-d", "|"]).is_ok());
    }

    #[test]
    fn what_works_without_a_shell_is_taken() {
        for (text, words) in [
            ("curl -f http://shop/?a=1&b=2\n", 3),
            ("sh -c \"test $A = 1 | cat\"", 3),
            ("grep -E 'a|b$' \\\n  file # ends; here\n", 4),
            ("# why\nkubectl get pods -o jsonpath={$.items[*]}", 5),
        ] {
            assert_eq!(line(text).map(|words| words.len()), Ok(words), "{text}");
        }
    }

    #[test]
    fn a_line_that_goes_on_inside_quotes_stays_as_it_is() {
        assert_eq!(line("echo \\\n  'a \\\nb'"), Ok(vec!["echo".to_owned(), "a \\\nb".to_owned()]));
    }

    proptest! {
        #[test]
        fn quoted_words_come_back_as_they_were(words in prop::collection::vec("[ -&(-~\né]{1,8}", 1..5)) {
            let quoted: Vec<String> = words.iter().map(|word| format!("'{word}'")).collect();
            prop_assert_eq!(line(&quoted.join(" ")), Ok(words));
        }
    }
}
