//! Finds lifecycle rules that would remove objects too early, or never.

use std::io;
use std::time::Duration;

use aws_smithy_xml::decode::{Document, ScopedDecoder, try_data};
use tokio::time::timeout;

use crate::location::PayloadLocation;
use crate::objects::{KEPT_PREFIX, LARGE_PREFIX, SPILL_PREFIX};
use crate::s3::S3Objects;
use crate::store::timeout_for;

const DAY: u64 = 24 * 60 * 60;

/// Calls `visit` with the name and the decoder of each child of an element.
fn for_each_child(
    element: &mut ScopedDecoder<'_, '_>,
    mut visit: impl FnMut(&str, &mut ScopedDecoder<'_, '_>),
) {
    while let Some(mut child) = element.next_tag() {
        let name = child.start_el().local().to_owned();
        visit(&name, &mut child);
    }
}

/// Like [`for_each_child`], for a document. Fails unless its root element has the name `root`.
fn read_xml(
    xml: &[u8],
    root: &str,
    visit: impl FnMut(&str, &mut ScopedDecoder<'_, '_>),
) -> io::Result<()> {
    let mut document = Document::try_from(xml).map_err(io::Error::other)?;
    let element = document
        .root_element()
        .ok()
        .filter(|element| element.start_el().local() == root);
    for_each_child(
        &mut element.ok_or_else(|| io::Error::other(format!("the response is not a {root}")))?,
        visit,
    );
    Ok(())
}

fn text(element: &mut ScopedDecoder<'_, '_>) -> String {
    try_data(element).unwrap_or_default().into_owned()
}

#[derive(Default)]
struct Rule {
    id: String,
    prefix: String,
    /// Set if the rule is disabled or needs a tag, which no object of the store has.
    is_inactive: bool,
    /// The age in days at which objects are deleted, or archived so that they cannot be read. A fixed date counts as 0.
    days: Option<u64>,
}

impl Rule {
    fn read(&mut self, element: &mut ScopedDecoder<'_, '_>) {
        for_each_child(element, |name, element| match name {
            "ID" => self.id = text(element),
            "Prefix" => self.prefix = text(element),
            "Status" => self.is_inactive |= text(element) != "Enabled",
            "Tag" => for_each_child(element, |_, part| {
                self.is_inactive |= !text(part).is_empty();
            }),
            "Filter" | "And" => self.read(element),
            "Expiration" | "Transition" => {
                let mut days = None;
                let mut removes_objects = name == "Expiration";
                for_each_child(element, |name, element| match name {
                    "Days" => days = text(element).parse().ok(),
                    "Date" => days = Some(0),
                    "StorageClass" => {
                        removes_objects = matches!(&*text(element), "GLACIER" | "DEEP_ARCHIVE");
                    }
                    _ => {}
                });
                self.days = self
                    .days
                    .into_iter()
                    .chain(days.filter(|_| removes_objects))
                    .min();
            }
            _ => {}
        });
    }

    fn overlaps(&self, area: &str) -> bool {
        area.starts_with(&self.prefix) || self.prefix.starts_with(area)
    }
}

fn rule_warnings(
    xml: Option<&[u8]>,
    prefix: &str,
    needed: Option<Duration>,
) -> io::Result<Vec<String>> {
    let mut warnings = Vec::new();
    let mut is_covered = false;
    let large = format!("{prefix}{LARGE_PREFIX}");
    let needed = needed.map(|needed| needed.as_secs().div_ceil(DAY));
    let hint = match needed {
        Some(days) => format!("hint: expire only the prefix {large}, after at least {days} days"),
        None => "hint: remove the rule".into(),
    };
    read_xml(
        xml.unwrap_or(b"<LifecycleConfiguration/>"),
        "LifecycleConfiguration",
        |_, element| {
            let mut rule = Rule::default();
            rule.read(element);
            let (Some(days), false, id) = (rule.days, rule.is_inactive, &rule.id) else {
                return;
            };
            for (area, events) in [
                (KEPT_PREFIX, "parked and backlogged"),
                (SPILL_PREFIX, "spilled"),
            ] {
                if rule.overlaps(&format!("{prefix}{area}")) {
                    warnings.push(format!("the lifecycle rule {id:?} covers {prefix}{area}, so {events} events can be lost\n{hint}"));
                }
            }
            if rule.overlaps(&large) && needed.is_none_or(|needed| days < needed) {
                warnings.push(format!("the lifecycle rule {id:?} removes large bodies after {days} days, when their messages may still be queued\n{hint}"));
            }
            is_covered |= large.starts_with(&rule.prefix);
        },
    )?;
    if !is_covered && needed.is_some() {
        warnings.push(format!(
            "no lifecycle rule covers {large}, so large bodies are never removed\n{hint}"
        ));
    }
    Ok(warnings)
}

impl PayloadLocation {
    /// Returns warnings about the bucket's lifecycle rules. Large bodies are `needed` for this long, or else for ever.
    pub async fn lifecycle_warnings(&self, needed: Option<Duration>) -> Vec<String> {
        let Self::S3 {
            bucket,
            prefix,
            aws,
        } = self
        else {
            return Vec::new();
        };
        let xml = timeout(
            timeout_for(0),
            S3Objects::new(bucket, prefix, aws).lifecycle(),
        )
        .await;
        let found_warnings = xml
            .map_err(io::Error::from)
            .flatten()
            .and_then(|xml| rule_warnings(xml.as_deref(), prefix, needed));
        found_warnings.unwrap_or_else(|error| {
            vec![format!(
                "the lifecycle rules cannot be read (s3:GetLifecycleConfiguration): {error}"
            )]
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_enough_lifecycle_rule_for_large_bodies_gets_no_warning() {
        let days = |days| format!("<Expiration><Days>{days}</Days></Expiration>");
        let transition_rule = |class| {
            format!(
                "{}<Transition><Days>1</Days><StorageClass>{class}</StorageClass></Transition>",
                days(30)
            )
        };
        let large = "<Filter><Prefix>p/large/</Prefix></Filter>";
        let no_rule_warning = "no lifecycle rule";
        for (filter, action, expected) in [
            (large, days(19), &[][..]),
            (large, days(18), &["after 18 days"]),
            (large, transition_rule("GLACIER_IR"), &[]),
            (large, transition_rule("GLACIER"), &["after 1 days"]),
            (large, "<Expiration><Date>2030-01-01T00:00:00Z</Date></Expiration>".into(), &["after 0 days"]),
            ("<Filter/>", days(30), &["covers p/kept/", "covers p/spill/"]),
            ("<Prefix>p/spill/acme</Prefix>", days(30), &["covers p/spill/", no_rule_warning]),
            ("<Prefix>other/</Prefix>", days(1), &[no_rule_warning]),
            ("<Status>Disabled</Status>", days(1), &[no_rule_warning]),
            ("<Filter><And><Tag><Key>a</Key></Tag></And></Filter>", days(1), &[no_rule_warning]),
            ("", "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>".into(), &[no_rule_warning]),
        ] {
            let xml = format!("<LifecycleConfiguration><Rule><ID>r</ID>{filter}{action}</Rule></LifecycleConfiguration>");
            let found_warnings = rule_warnings(Some(xml.as_bytes()), "p/", Some(Duration::from_secs(18 * DAY + 1))).unwrap();
            assert_eq!(found_warnings.len(), expected.len(), "{xml}: {found_warnings:?}");
            assert!(found_warnings.iter().zip(expected).all(|(found, text)| found.contains(text)), "{xml}: {found_warnings:?}");
        }
    }
}
