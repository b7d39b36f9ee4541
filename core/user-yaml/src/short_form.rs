//! Values that users can also write in a short form.

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Unexpected, Visitor};

/// A list of strings, or a single string without brackets. In a list, `1` and `yes` keep their literal spelling.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListOrOne {
    List(Vec<String>),
    One(String),
}

/// A mapping, or only the value of its most important key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MapOrOne<T> {
    Map(T),
    One(String),
}

impl ListOrOne {
    #[must_use]
    pub fn into_list(self) -> Vec<String> {
        match self {
            Self::List(list) => list,
            Self::One(one) => vec![one],
        }
    }
}

impl<'de> Deserialize<'de> for ListOrOne {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match deserializer.deserialize_any(ShortOrLongVisitor { takes_list: true, long: PhantomData })? {
            MapOrOne::Map(list) => Self::List(list),
            MapOrOne::One(one) => Self::One(one),
        })
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for MapOrOne<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ShortOrLongVisitor { takes_list: false, long: PhantomData })
    }
}

/// Accepts a single value, or the long form `T`: a list if `takes_list` is set, and otherwise a mapping.
struct ShortOrLongVisitor<T> {
    takes_list: bool,
    long: PhantomData<T>,
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for ShortOrLongVisitor<T> {
    type Value = MapOrOne<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.takes_list { "a list, or a quoted string" } else { "a string or a mapping" })
    }

    fn visit_bool<E>(self, value: bool) -> Result<Self::Value, E> {
        Ok(MapOrOne::One(value.to_string()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Self::Value, E> {
        Ok(MapOrOne::One(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Self::Value, E> {
        Ok(MapOrOne::One(value.to_string()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Self::Value, E> {
        Ok(MapOrOne::One(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Self::Value, A::Error> {
        if !self.takes_list {
            return Err(Error::invalid_type(Unexpected::Seq, &self));
        }
        T::deserialize(SeqAccessDeserializer::new(list)).map(MapOrOne::Map)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        if self.takes_list {
            return Err(Error::invalid_type(Unexpected::Map, &self));
        }
        T::deserialize(MapAccessDeserializer::new(map)).map(MapOrOne::Map)
    }
}
