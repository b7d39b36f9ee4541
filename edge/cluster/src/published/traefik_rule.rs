//! Finds the requests that a rule of Traefik matches, such as ``Host(`shop.example`) && (Path(`/a`) || Path(`/b`))``.

/// Rules that people write have far fewer alternatives and brackets.
const MAX_ALTERNATIVES: usize = 200;
const MAX_DEPTH: usize = 32;

/// One way to match a rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Alternative<'a> {
    pub host: Option<&'a str>,
    pub path: Option<&'a str>,
    pub has_host_pattern: bool,
}

/// The alternatives of a rule, as far as it can be read. Traefik itself ignores a rule that is not valid.
pub(super) fn alternatives(rule: &str) -> Vec<Alternative<'_>> {
    Reader(rule).any(0)
}

/// The unparsed remainder of a rule.
struct Reader<'a>(&'a str);

impl<'a> Reader<'a> {
    /// Consumes `sign` if it comes next, and returns whether it did.
    fn take(&mut self, sign: &str) -> bool {
        let Some(rest) = self.0.trim_start().strip_prefix(sign) else { return false };
        self.0 = rest;
        true
    }

    /// Reads `a || b`.
    fn any(&mut self, depth: usize) -> Vec<Alternative<'a>> {
        let mut found = self.all(depth);
        while self.take("||") {
            found.extend(self.all(depth));
            found.truncate(MAX_ALTERNATIVES);
        }
        found
    }

    /// Reads `a && b`.
    fn all(&mut self, depth: usize) -> Vec<Alternative<'a>> {
        let mut found = self.one(depth);
        while self.take("&&") {
            let next = self.one(depth);
            let both = |(a, b): (&Alternative<'a>, &Alternative<'a>)| Alternative {
                host: a.host.or(b.host),
                path: a.path.into_iter().chain(b.path).max_by_key(|path| path.len()),
                has_host_pattern: a.has_host_pattern || b.has_host_pattern,
            };
            found =
                found.iter().flat_map(|a| next.iter().map(move |b| (a, b))).map(both).take(MAX_ALTERNATIVES).collect();
        }
        found
    }

    /// Reads a matcher, a rule in parentheses, or the negation of either.
    fn one(&mut self, depth: usize) -> Vec<Alternative<'a>> {
        if depth > MAX_DEPTH {
            return Vec::new();
        }
        if self.take("!") {
            self.one(depth + 1);
            return vec![Alternative::default()];
        }
        if self.take("(") {
            let found = self.any(depth + 1);
            self.take(")");
            return found;
        }
        let Some((matcher, rest)) = self.0.split_once('(') else { return Vec::new() };
        self.0 = rest;
        let (arguments, any) = (self.arguments().into_iter(), Alternative::default());
        match matcher.trim() {
            "Host" | "HostHeader" => arguments.map(|host| Alternative { host: Some(host), ..any }).collect(),
            "Path" | "PathPrefix" | "PathRegexp" => {
                arguments.map(|path| Alternative { path: Some(path), ..any }).collect()
            }
            matcher => vec![Alternative { has_host_pattern: matcher == "HostRegexp", ..any }],
        }
    }

    /// Reads quoted strings up to the closing parenthesis. Traefik 2 allows several.
    fn arguments(&mut self) -> Vec<&'a str> {
        let mut found = Vec::new();
        while let Some(quote) = ["`", "\""].into_iter().find(|quote| self.take(quote)) {
            let (text, rest) = self.0.split_once(quote).unwrap_or((self.0, ""));
            found.push(text);
            self.0 = rest;
            self.take(",");
        }
        self.take(")");
        found.truncate(MAX_ALTERNATIVES);
        found
    }
}
