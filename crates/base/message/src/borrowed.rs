//! Deserializes strings in options and lists without copying them.
//!
//! `#[serde(borrow)]` borrows only a field whose whole type is `Cow<str>`, and copies each `Cow` inside another type.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer};

#[derive(Deserialize)]
#[serde(transparent)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

type Pair<'a> = (Cow<'a, str>, Cow<'a, str>);

pub fn option<'a, D: Deserializer<'a>>(input: D) -> Result<Option<Cow<'a, str>>, D::Error> {
    Ok(Option::deserialize(input)?.map(|Text(text)| text))
}

pub fn list<'a, D: Deserializer<'a>>(input: D) -> Result<Vec<Cow<'a, str>>, D::Error> {
    let texts = Vec::deserialize(input)?.into_iter();
    Ok(texts.map(|Text(text)| text).collect())
}

pub fn pairs<'a, D: Deserializer<'a>>(input: D) -> Result<Vec<Pair<'a>>, D::Error> {
    let pairs = Vec::deserialize(input)?.into_iter();
    Ok(pairs
        .map(|(Text(name), Text(value))| (name, value))
        .collect())
}
