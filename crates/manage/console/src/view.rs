//! The layout, and the components that pages share.

pub(crate) mod chart;
pub(crate) mod components;
pub(crate) mod form;
pub(crate) mod format;
pub(crate) mod layout;
pub(crate) mod message;
pub(crate) mod payload;
pub(crate) mod wording;
