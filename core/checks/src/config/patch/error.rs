/// Why Belay cannot make a patch of an edit. The messages never quote the file, because it may contain a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatchError {
    #[error("line {line} of {file} does not start with `{key}:`")]
    OtherKey { file: String, line: u32, key: String },
    #[error("`{key}` in {file} is written in an unusual way: edit it manually")]
    Unusual { file: String, key: String },
}
