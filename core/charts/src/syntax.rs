//! The syntax of Go's templates (`text/template`), without the text between the actions.

use std::iter::Peekable;
use std::vec::IntoIter;

/// The maximum nesting depth of blocks and parentheses.
const MAX_NESTING: usize = 40;

/// A function with its arguments, or one term alone.
pub(crate) type Command<'a> = Vec<Term<'a>>;

pub(crate) enum Term<'a> {
    Text(&'a str),
    /// A function, a number, or a variable or the dot with its fields: `$port.http.tls`.
    Word(&'a str),
    /// A pipeline in parentheses, and the fields that follow it.
    Group(Pipeline<'a>, &'a str),
}

#[derive(Default)]
pub(crate) struct Pipeline<'a> {
    /// The variables to which its result is assigned.
    pub variables: Vec<&'a str>,
    /// Whether the pipeline declares these variables (`:=`).
    pub declares: bool,
    pub commands: Vec<Command<'a>>,
}

pub(crate) enum Node<'a> {
    Action(Pipeline<'a>),
    /// From an `if`, `with`, `range`, `define` or `block` to its `end`. Each `else` starts another branch.
    Block(Vec<Branch<'a>>),
}

pub(crate) struct Branch<'a> {
    /// Empty after a bare `else`.
    pub keyword: &'a str,
    pub head: Pipeline<'a>,
    pub body: Vec<Node<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Token<'a> {
    Text(&'a str),
    Word(&'a str),
    Open,
    /// A closing parenthesis, and the fields that follow it.
    Close(&'a str),
    Pipe,
    Assign {
        declares: bool,
    },
}

type Tokens<'a> = Peekable<IntoIter<Token<'a>>>;

/// `None` if the text is not a valid template.
pub(crate) fn parse(mut rest: &str) -> Option<Vec<Node<'_>>> {
    let mut top_level: Vec<Node<'_>> = Vec::new();
    // The blocks whose `end` has not been read yet, the innermost last.
    let mut open_blocks: Vec<Vec<Branch<'_>>> = Vec::new();
    while let Some((_, action)) = rest.split_once("{{") {
        rest = action.strip_prefix('-').unwrap_or(action);
        let tokens = &mut split_action(&mut rest)?.into_iter().peekable();
        let is_else = tokens.next_if_eq(&Token::Word("else")).is_some();
        let is_keyword =
            |it: &Token<'_>| matches!(it, Token::Word("if" | "with" | "range" | "define" | "block" | "end"));
        let keyword = if let Some(Token::Word(word)) = tokens.next_if(is_keyword) { word } else { "" };
        let head = pipeline(tokens, 0)?;
        if tokens.peek().is_some() || open_blocks.len() >= MAX_NESTING {
            return None;
        }
        let node = match keyword {
            "" if !is_else => Node::Action(head),
            "end" => Node::Block(open_blocks.pop()?),
            _ => {
                if !is_else {
                    open_blocks.push(Vec::new());
                }
                open_blocks.last_mut()?.push(Branch { keyword, head, body: Vec::new() });
                continue;
            }
        };
        match open_blocks.last_mut().and_then(|block| block.last_mut()) {
            Some(branch) => branch.body.push(node),
            None => top_level.push(node),
        }
    }
    open_blocks.is_empty().then_some(top_level)
}

/// Takes the tokens up to the end of an action from `rest`.
fn split_action<'a>(rest: &mut &'a str) -> Option<Vec<Token<'a>>> {
    let word = |text: &'a str| {
        text.split_at(text.find(|c: char| c.is_whitespace() || "()|,:=}\"`".contains(c)).unwrap_or(text.len()))
    };
    let mut tokens = Vec::new();
    loop {
        let text = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        if let Some(after) = text.strip_prefix("}}").or_else(|| text.strip_prefix("-}}")) {
            *rest = after;
            return Some(tokens);
        }
        if let Some(comment) = text.strip_prefix("/*") {
            *rest = comment.split_once("*/")?.1;
            continue;
        }
        let first = text.chars().next()?;
        let after = text.strip_prefix(first)?;
        let (token, after) = match first {
            '"' | '`' | '\'' => split_quoted(after, first).map(|(text, after)| (Token::Text(text), after))?,
            '(' => (Token::Open, after),
            ')' => (Token::Close(word(after).0), word(after).1),
            '|' => (Token::Pipe, after),
            ':' => (Token::Assign { declares: true }, after.strip_prefix('=')?),
            '=' => (Token::Assign { declares: false }, after),
            '}' => return None,
            _ => (Token::Word(word(text).0), word(text).1),
        };
        tokens.push(token);
        *rest = after;
    }
}

fn split_quoted(text: &str, quote: char) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    text.split_once(|c| {
        let ends = c == quote && !is_escaped;
        is_escaped = c == '\\' && quote != '`' && !is_escaped;
        ends
    })
}

fn pipeline<'a>(tokens: &mut Tokens<'a>, nesting: usize) -> Option<Pipeline<'a>> {
    let (mut found, mut command) = (Pipeline::default(), Vec::new());
    while let Some(token) = tokens.next_if(|token| !matches!(token, Token::Close(_))) {
        match token {
            Token::Text(text) => command.push(Term::Text(text)),
            Token::Word(word) => command.push(Term::Word(word)),
            Token::Pipe => found.commands.push(std::mem::take(&mut command)),
            Token::Assign { declares } => {
                let name = |term| if let Term::Word(name) = term { Some(name) } else { None };
                (found.variables, found.declares) = (command.drain(..).map(name).collect::<Option<_>>()?, declares);
            }
            Token::Open if nesting < MAX_NESTING => {
                let inner = pipeline(tokens, nesting + 1)?;
                let Token::Close(fields) = tokens.next()? else { return None };
                command.push(Term::Group(inner, fields));
            }
            Token::Open | Token::Close(_) => return None,
        }
    }
    found.commands.push(command);
    Some(found)
}
