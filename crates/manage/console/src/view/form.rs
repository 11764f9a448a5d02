//! Draws a form, with each error beside its input. A stored secret is never part of a page. One that
//! the visitor has just entered stays in its input until it is saved.

use hookgate_api::Finding;
use maud::{Markup, Render, html};
use serde_json::Value;

use super::components::{field_notice, notice};
use super::wording::{Wording, with_labels};
use crate::client::Problem;
use crate::fields::Fields;
use crate::form::{self, Input, InputKind, SecretInput, Section};

pub(crate) struct Form<'a> {
    pub sections: &'a [Section],
    /// The object as it is stored.
    pub settings: &'a Value,
    /// The fields that were submitted, and the reason why they were rejected.
    pub rejected: Option<(&'a Fields, &'a Problem)>,
    /// The fields that were submitted only to be tried on recent events.
    pub tried: Option<&'a Fields>,
    /// Whether the form has a button for that.
    pub has_trial: bool,
    pub hidden: Vec<(&'a str, &'a str)>,
    pub button: &'a str,
    /// The page to which "Cancel" leads.
    pub back_url: Option<String>,
}

/// One input with its state.
struct Control<'a> {
    input: &'a Input,
    sections: &'a [Section],
    id: String,
    values: Vec<String>,
    stored: &'a Value,
    submitted: Option<&'a Fields>,
    errors: Vec<&'a Finding>,
}

/// Returns whether a setting has the API's placeholder for a value that the visitor may not read.
fn has_hidden_part(value: &Value) -> bool {
    match value {
        Value::String(text) => text == "***" || text.ends_with("/***"),
        Value::Object(entries) => entries.values().any(has_hidden_part),
        _ => false,
    }
}

impl Control<'_> {
    fn text_box(&self, is_secret: bool, is_multiline: bool) -> Markup {
        let input = self.input;
        let notes = format!("{}-notes", self.id);
        let value = self.values.concat();
        let is_required = input.is_required && (!is_secret || self.stored.is_null());
        // A generated secret stays readable, because the visitor has to copy it.
        let can_generate = matches!(input.kind, InputKind::Secret(secret) if secret.can_generate);
        let is_masked = is_secret && !(can_generate && value.starts_with("whsec_"));
        let invalid = (!self.errors.is_empty()).then_some("true");
        html! {
            @if is_multiline {
                textarea id=(self.id) name=(input.name()) rows=(value.lines().count().clamp(4, 24)) required[is_required] placeholder=(input.example)
                    aria-describedby=(notes) aria-invalid=[invalid] data-secret[is_secret] autocomplete="off" spellcheck="false" { (value) }
            } @else {
                input id=(self.id) name=(input.name()) type=(if is_masked { "password" } else { "text" }) value=(value) required[is_required]
                    placeholder=(input.example) aria-describedby=(notes) aria-invalid=[invalid]
                    autocomplete=(if is_secret { "new-password" } else { "off" }) autocapitalize="none" spellcheck="false";
            }
        }
    }

    fn secret(&self, secret: SecretInput) -> Markup {
        let name = self.input.stored_name();
        let count = self.stored.as_array().map_or(1, Vec::len);
        let submitted_choice = self
            .submitted
            .and_then(|fields| fields.get(&name))
            .unwrap_or_default();
        let choices = [
            ("", "Keep what is stored, unless I enter a new value", true),
            (
                "all",
                "Keep what is stored, in addition to the new value",
                secret.is_list,
            ),
            ("newest", "Keep only the newest stored value", count > 1),
            ("none", "Remove what is stored", true),
        ];
        html! {
            div.row {
                (self.text_box(true, secret.is_multiline))
                @if secret.can_generate { button.button type="button" data-generate=(self.id) { "Generate" } }
            }
            @if !self.stored.is_null() {
                select name=(name) aria-label={ "Stored value of " (self.input.label) } {
                    @for (value, label, _) in choices.iter().filter(|(.., is_offered)| *is_offered) { option value=(value) selected[*value == submitted_choice] { (label) } }
                }
            }
        }
    }

    fn render_notes(&self) -> Markup {
        let wording = Wording {
            sections: self.sections,
            field: &self.input.name(),
        };
        let mut errors = self.errors.clone();
        // Each entry of a map can have the same error.
        errors.dedup_by(|a, b| a.message == b.message);
        html! {
            div id={ (self.id) "-notes" } {
                @for error in errors { p.error { (wording.show(&error.message)) @if let Some(hint) = &error.hint { " " (wording.show(hint)) } } }
                @if has_hidden_part(self.stored) { p { code { "***" } " stands for a hidden part, which only an operator can read. Leave it unchanged to keep that part." } }
                @if !self.input.help.is_empty() { p { (wording.show_help(&self.input.help)) } }
            }
        }
    }

    fn is_set(&self) -> bool {
        self.values.iter().any(|value| !value.is_empty())
    }

    fn needs_attention(&self) -> bool {
        self.is_set() || !self.stored.is_null() || !self.errors.is_empty()
    }
}

impl Render for Control<'_> {
    fn render(&self) -> Markup {
        let input = self.input;
        let name = self.input.name();
        let is_chosen = |value: &str| self.values.iter().any(|chosen| chosen == value);
        html! {
            @match &input.kind {
                InputKind::Choices(choices) => fieldset.field {
                    legend { (input.label) }
                    @for choice in choices {
                        label.check { input type="checkbox" name=(name) value=(choice) checked[is_chosen(choice)]; span { bdi { (choice) } } }
                    }
                    (self.render_notes())
                },
                InputKind::Switch => div.field {
                    label.check { input type="checkbox" name=(name) checked[self.is_set()] aria-describedby={ (self.id) "-notes" }; span { (input.label) } }
                    (self.render_notes())
                },
                kind => div.field {
                    div { label for=(self.id) { (input.label) } @if !input.is_required { span.muted { " optional" } } }
                    @match kind {
                        InputKind::Select(values) => select id=(self.id) name=(name) aria-describedby={ (self.id) "-notes" } {
                            @if !input.is_required { option value="" { "Default" } }
                            @for value in *values { option selected[self.values.iter().any(|chosen| chosen.trim().eq_ignore_ascii_case(value))] { (value) } }
                        },
                        InputKind::File => input id=(self.id) type="file" name=(name) required aria-describedby={ (self.id) "-notes" };,
                        InputKind::Secret(secret) => (self.secret(*secret)),
                        InputKind::SecretHeaders => (self.text_box(true, true)),
                        other => (self.text_box(false, matches!(other, InputKind::Headers | InputKind::Multiline | InputKind::Json))),
                    }
                    (self.render_notes())
                },
            }
        }
    }
}

impl<'a> Form<'a> {
    /// Creates a form for an object that has no settings yet.
    pub fn new(
        sections: &'a [Section],
        button: &'a str,
        rejected: Option<(&'a Fields, &'a Problem)>,
    ) -> Self {
        Self {
            sections,
            settings: &Value::Null,
            rejected,
            tried: None,
            has_trial: false,
            hidden: Vec::new(),
            button,
            back_url: None,
        }
    }

    fn inputs(&self) -> impl Iterator<Item = &'a Input> {
        form::inputs(self.sections)
    }

    /// Returns the input beside which an error is shown.
    fn input_for_error(&self, error: &Finding) -> Option<&'a Input> {
        self.inputs()
            .find(|input| input.matches_field(&error.field))
    }

    fn control(&self, input: &'a Input, id: String) -> Control<'a> {
        let (submitted, problem) = self.rejected.unzip();
        let submitted = submitted.or(self.tried);
        let errors = problem.into_iter().flat_map(|problem| &problem.errors);
        Control {
            input,
            sections: self.sections,
            id,
            values: match submitted {
                Some(fields) => fields.get_all(&input.name()).map(str::to_owned).collect(),
                None => input.display_values(self.settings),
            },
            stored: input.value(self.settings),
            submitted,
            errors: errors
                .filter(|error| {
                    self.input_for_error(error)
                        .is_some_and(|found| std::ptr::eq(found, input))
                })
                .collect(),
        }
    }

    /// Returns whether an error names an input of the section, which must then be visible.
    fn is_named_by_error(&self, section: &Section) -> bool {
        let errors = self
            .rejected
            .iter()
            .flat_map(|(_, problem)| &problem.errors);
        let errors = with_labels(self.sections, &errors.cloned().collect::<Vec<_>>());
        let mut texts = errors
            .iter()
            .flat_map(|error| error.hint.iter().chain([&error.message]));
        texts.any(|text| {
            section
                .inputs
                .iter()
                .any(|input| text.contains(&format!("“{}”", input.label)))
        })
    }

    /// Shows the problems that have no input.
    fn summary(&self, problem: &Problem) -> Markup {
        let general_finding = Finding {
            field: String::new(),
            message: problem.detail.clone(),
            hint: problem.hint.clone(),
        };
        html! {
            @if problem.errors.is_empty() {
                (field_notice("bad", &general_finding, self.sections))
            } @else if problem.errors.iter().any(|error| self.input_for_error(error).is_some()) {
                (notice("bad", "nothing was saved", Some("correct the marked fields")))
            }
            @for error in problem.errors.iter().filter(|error| self.input_for_error(error).is_none()) { (field_notice("bad", error, self.sections)) }
        }
    }
}

/// Shows an error or a warning of the API outside a form, with the label of its field.
pub(crate) fn render_finding(tone: &str, finding: &Finding) -> Markup {
    field_notice(tone, finding, &[])
}

impl Render for Form<'_> {
    fn render(&self) -> Markup {
        let has_file = self
            .inputs()
            .any(|input| matches!(input.kind, InputKind::File));
        html! {
            form.editor method="post" enctype=[has_file.then_some("multipart/form-data")] {
                @if let Some((_, problem)) = self.rejected { (self.summary(problem)) }
                div.card.stack {
                    @for (name, value) in &self.hidden { input type="hidden" name=(name) value=(value); }
                    @for (number, section) in self.sections.iter().enumerate().filter(|(_, section)| !section.inputs.is_empty()) {
                        @let controls: Vec<_> = (0..).zip(&section.inputs).map(|(index, input)| self.control(input, format!("input-{number}-{index}"))).collect();
                        @if let Some(title) = section.title {
                            details open[controls.iter().any(Control::needs_attention) || self.is_named_by_error(section)] { summary { (title) } div.stack { @for control in &controls { (control) } } }
                        } @else {
                            @for control in &controls { (control) }
                        }
                    }
                    div.actions {
                        button.button.primary { (self.button) }
                        @if self.has_trial { button.button name="action" value="try" formaction="#trial" { "Try on recent events" } }
                        @if let Some(back) = &self.back_url { a.button href=(back) { "Cancel" } }
                    }
                }
            }
        }
    }
}
