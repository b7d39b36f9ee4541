//! The content of a YAML file without its comments, its layout and the order of its keys.

use granit_parser::{Event, Options, Parser, StrInput};
use serde_json::{Map, Value as Tree, json};

use crate::encoding::decoded;
use crate::value::{Value, resolved};

/// Parsing a larger file could exhaust the memory of a small node.
const MAX_FILE_BYTES: usize = 4 * 1024 * 1024;
const MAX_DEPTH: usize = 100;

/// The documents that are not empty. `None` if the file is too large, is not YAML, or repeats a key.
pub(super) fn documents(bytes: &[u8]) -> Option<Vec<Tree>> {
    if bytes.len() > MAX_FILE_BYTES {
        return None;
    }
    let text = decoded(bytes)?;
    let mut options = Options::default();
    options.emit_comments = false;
    let mut events = Parser::new_from_str_with_options(&text, options);
    let mut documents = Vec::new();
    loop {
        match next(&mut events)? {
            Event::StreamEnd => return Some(documents),
            Event::StreamStart | Event::DocumentStart(..) | Event::DocumentEnd => {}
            event => {
                let document = tree(event, &mut events, 0)?;
                if !document.is_null() {
                    documents.push(document);
                }
            }
        }
    }
}

fn next<'a>(events: &mut Parser<'a, StrInput<'a>>) -> Option<Event<'a>> {
    Some(events.next()?.ok()?.0)
}

/// A value that JSON cannot represent becomes a map with the key `!`. Aliases are not expanded, so that a small file cannot grow
/// without bounds.
fn tree<'a>(event: Event<'a>, events: &mut Parser<'a, StrInput<'a>>, depth: usize) -> Option<Tree> {
    let depth = depth + 1;
    if depth > MAX_DEPTH {
        return None;
    }
    // Reads the next element. Returns `Some(None)` at the event `end`, and `None` on an error.
    let mut next_before = |end: Event<'a>| match next(events)? {
        event if event == end => Some(None),
        event => tree(event, events, depth).map(Some),
    };
    let (tree, anchor) = match event {
        Event::Scalar(text, style, anchor, tag) => match (resolved(&text, style, None)?, tag) {
            (_, Some(tag)) => (json!({ "!": [tag.to_string(), text] }), anchor),
            (Value::Null, None) => (Tree::Null, anchor),
            (Value::Bool(_), None) if text == "true" || text == "false" => (Tree::from(text == "true"), anchor),
            (Value::Text(text), None) => (Tree::from(text), anchor),
            // Keep the literal spelling: to a consumer that expects a string, `1.10` is not `1.1`.
            (_, None) => (json!({ "!": text }), anchor),
        },
        Event::SequenceStart(_, anchor, _) => {
            let mut list = Vec::new();
            while let Some(element) = next_before(Event::SequenceEnd)? {
                list.push(element);
            }
            (Tree::from(list), anchor)
        }
        Event::MappingStart(_, anchor, _) => {
            let mut map = Map::new();
            while let Some(key) = next_before(Event::MappingEnd)? {
                // A list or a map as a key would double its escapes at each level.
                let key =
                    key.as_str().map(str::to_owned).or_else(|| Some(key.to_string()).filter(|key| key.len() <= 64))?;
                if map.insert(key, next_before(Event::MappingEnd)??).is_some() {
                    return None;
                }
            }
            (Tree::from(map), anchor)
        }
        Event::Alias(anchor) => (json!({ "!": ["*", anchor] }), 0),
        _ => return None,
    };
    Some(if anchor == 0 { tree } else { json!({ "!": ["&", anchor, tree] }) })
}
