//! How texts are written on a screen: colours, marks, line breaks, and the removal of dangerous characters.

use anstyle::{AnsiColor, Style as Ansi};

/// What the screen can show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    /// Write only ASCII characters, for consoles and locales without Unicode.
    pub ascii: bool,
    /// Use ANSI colours. The caller decides this from the terminal, `NO_COLOR` and `TERM`.
    pub color: bool,
    /// The number of columns at which text is wrapped.
    pub width: usize,
    /// Leave out details, so that a check or a plan fits on a screen.
    pub brief: bool,
}

impl Default for Style {
    fn default() -> Self {
        Self { ascii: false, color: false, width: 100, brief: false }
    }
}

/// The sign in front of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// Passed or done.
    Yes,
    /// Failed.
    No,
    /// Rolled back.
    Back,
    /// A warning, or an unknown result.
    Unsure,
    /// Neutral information.
    Known,
    Plain,
}

impl Mark {
    const fn sign(self) -> &'static str {
        match self {
            Self::Yes => "✓",
            Self::No => "✗",
            Self::Back => "↩",
            Self::Unsure => "!",
            Self::Known => "·",
            Self::Plain => " ",
        }
    }

    const fn ansi(self) -> Ansi {
        match self {
            Self::Yes => AnsiColor::Green.on_default(),
            Self::No => AnsiColor::Red.on_default().bold(),
            Self::Back | Self::Unsure => AnsiColor::Yellow.on_default().bold(),
            Self::Known | Self::Plain => Ansi::new(),
        }
    }
}

impl Style {
    /// The sign of a mark, in its colour if colours are on.
    #[must_use]
    pub fn mark(self, mark: Mark) -> String {
        self.paint(mark.ansi(), mark.sign())
    }

    #[must_use]
    pub fn bold(self, text: &str) -> String {
        self.paint(Ansi::new().bold(), text)
    }

    #[must_use]
    pub fn dim(self, text: &str) -> String {
        self.paint(Ansi::new().dimmed(), text)
    }

    fn paint(self, ansi: Ansi, text: &str) -> String {
        let text = self.plain(text);
        if self.color && !text.trim().is_empty() { format!("{ansi}{text}{ansi:#}") } else { text }
    }

    /// Makes any text (log lines, names, messages) safe for a terminal: replaces control characters, and everything but
    /// ASCII if needed.
    #[must_use]
    pub fn plain(self, text: &str) -> String {
        let mut out = String::with_capacity(text.len());
        for c in text.chars() {
            match c {
                '\n' | '\t' => out.push(' '),
                c if c.is_control() => out.push(if self.ascii { '?' } else { '\u{fffd}' }),
                c if self.ascii && !c.is_ascii() => out.push_str(ascii(c)),
                // Characters that change the writing direction can make a line look different from what it says
                // (CVE-2021-42574).
                '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => out.push('\u{fffd}'),
                c => out.push(c),
            }
        }
        out
    }

    /// Cuts a text to at most `width` columns, if possible between two words, and marks the cut with `…`.
    #[must_use]
    pub fn cut(self, text: &str, width: usize) -> String {
        const LONG_WORD: usize = 15;
        let text = self.plain(text);
        if text.chars().count() <= width {
            return text;
        }
        let sign = self.plain("…");
        let kept: String = text.chars().take(width.saturating_sub(sign.chars().count())).collect();
        // Also remove a word that was cut in the middle, unless it is long. A long word is probably a path, whose
        // beginning is useful.
        let ends_with_word = text.chars().nth(kept.chars().count()).is_none_or(|next| next == ' ');
        let kept = match kept.rsplit_once(' ') {
            Some((before, word)) if !ends_with_word && word.chars().count() <= LONG_WORD => before,
            _ => kept.as_str(),
        };
        format!("{}{sign}", kept.trim_end_matches([' ', ',', ':', ';']))
    }

    /// A paragraph with a mark: the sign, a space, and the wrapped text, indented by two columns.
    #[must_use]
    pub fn paragraph(self, mark: Mark, text: &str) -> String {
        let lines = self.wrap(text, self.width.saturating_sub(2));
        let sign = self.mark(mark);
        let mut out = String::new();
        for (index, line) in lines.iter().enumerate() {
            out.push_str(if index == 0 { &sign } else { " " });
            out.push(' ');
            out.push_str(line);
            out.push('\n');
        }
        out
    }

    /// The wrapped text behind a label, which takes `column` characters.
    #[must_use]
    pub fn row(self, label: &str, column: usize, text: &str) -> String {
        let labels = std::iter::once(label).chain(std::iter::repeat(""));
        let lines = self.wrap(text, self.width.saturating_sub(column + 2)).into_iter().zip(labels);
        lines.map(|(line, label)| format!("  {}{line}\n", self.dim(&format!("{label:column$}")))).collect()
    }

    /// Breaks a text into lines of at most `width` characters. A longer word, such as a path, gets a line of its own.
    /// Text between backticks is a command that users copy, so it stays on one line if it fits.
    #[must_use]
    pub fn wrap(self, text: &str, width: usize) -> Vec<String> {
        let mut lines: Vec<String> = Vec::new();
        let mut line = String::new();
        for word in with_unbroken_commands(&self.plain(text), width).split(' ').filter(|word| !word.is_empty()) {
            if !line.is_empty() && line.chars().count() + 1 + word.chars().count() > width {
                lines.push(std::mem::take(&mut line));
            }
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
        if !line.is_empty() {
            lines.push(line);
        }
        // No-break spaces were only needed to wrap the text. Users who copy it need normal spaces.
        lines.into_iter().map(|line| line.replace('\u{a0}', " ")).collect()
    }
}

/// Replaces the spaces between backticks by no-break spaces, if that part fits on a line.
fn with_unbroken_commands(text: &str, width: usize) -> String {
    let pieces: Vec<&str> = text.split('`').collect();
    let last = pieces.len() - 1;
    let unbroken = |(index, piece): (usize, &&str)| {
        let is_command = index % 2 == 1 && index < last;
        if is_command && piece.chars().count() + 2 <= width {
            piece.replace(' ', "\u{a0}")
        } else {
            (*piece).to_owned()
        }
    };
    pieces.iter().enumerate().map(unbroken).collect::<Vec<_>>().join("`")
}

fn ascii(c: char) -> &'static str {
    match c {
        '✓' => "+",
        '✗' => "x",
        '↩' => "<",
        '→' => "->",
        '·' => "-",
        '…' => "...",
        '–' | '—' => "-",
        '×' => "x",
        '’' => "'",
        '“' | '”' => "\"",
        // `wrap` needs the no-break space, and turns it into a normal one.
        '\u{a0}' => "\u{a0}",
        _ => "?",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_lines_cannot_send_control_characters_to_the_terminal() {
        let style = Style { color: true, ..Style::default() };
        let shown = style.paragraph(Mark::Yes, "bad \u{1b}[2J\u{7}line\r\u{202e}x");
        assert_eq!(shown.matches('\u{1b}').count(), 2, "only the colour of the mark: {shown:?}");
        assert!(!shown.contains('\u{7}') && !shown.contains('\r') && !shown.contains('\u{202e}'));
    }

    #[test]
    fn with_ascii_only_every_character_is_replaced() {
        let style = Style { ascii: true, ..Style::default() };
        let shown = style.paragraph(Mark::Back, "a → b … “c” · 8.1\u{a0}s ü");
        assert!(shown.is_ascii(), "{shown}");
        assert_eq!(shown, "< a -> b ... \"c\" - 8.1 s ?\n");
    }

    #[test]
    fn a_cut_text_ends_with_a_complete_word() {
        let style = Style::default();
        let text = "soaking: every gate goes on being asked";
        assert_eq!(style.cut(text, 39), text);
        assert_eq!(style.cut(text, 34), "soaking: every gate goes on being…");
        assert_eq!(style.cut(text, 33), "soaking: every gate goes on…");
        assert_eq!(style.cut(text, 9), "soaking…");
        assert_eq!(style.cut("/a/very/long/path", 8), "/a/very…");
        assert_eq!(style.cut("in /usr/local/bin/.k3s.belay-1", 25), "in /usr/local/bin/.k3s.b…");
        assert_eq!(Style { ascii: true, ..style }.cut(text, 33), "soaking: every gate goes on...");
    }

    #[test]
    fn wrapping_does_not_break_units_commands_and_long_words() {
        let style = Style { width: 20, ..Style::default() };
        assert_eq!(style.wrap("a gap of at most 8.1\u{a0}s", 20), ["a gap of at most", "8.1 s"]);
        assert_eq!(style.wrap("then `belay restore 1` and on", 20), ["then", "`belay restore 1`", "and on"]);
        assert_eq!(style.wrap("then `belay restore 1`", 10), ["then", "`belay", "restore 1`"]);
        assert_eq!(style.wrap("see /a/very/long/path/indeed now", 10), ["see", "/a/very/long/path/indeed", "now"]);
    }
}
