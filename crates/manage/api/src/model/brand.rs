//! The name and the logo that the portal shows instead of Hookgate's.

/// The values of `api.portal_name` and `api.portal_logo`.
#[derive(Default)]
pub struct Brand {
    /// The platform's name.
    pub name: Option<String>,
    /// The platform's logo.
    pub logo: Option<Logo>,
}

/// An image that browsers can show.
pub struct Logo {
    /// The media type, which is derived from the content.
    pub media_type: &'static str,
    /// The file's content.
    pub content: Vec<u8>,
}

impl Logo {
    /// Returns `None` unless the content is PNG, JPEG, WebP or SVG.
    pub fn new(content: Vec<u8>) -> Option<Self> {
        // Browsers do not show an SVG file that lacks the namespace.
        let is_svg = |text: &str| {
            text.trim_start_matches('\u{feff}')
                .trim_start()
                .starts_with('<')
                && text.contains("<svg")
                && text.contains("http://www.w3.org/2000/svg")
        };
        let media_type = if content.starts_with(b"\x89PNG\r\n\x1a\n") {
            "image/png"
        } else if content.starts_with(b"\xff\xd8\xff") {
            "image/jpeg"
        } else if content.starts_with(b"RIFF")
            && content
                .get(8..)
                .is_some_and(|rest| rest.starts_with(b"WEBP"))
        {
            "image/webp"
        } else if is_svg(&String::from_utf8_lossy(&content)) {
            "image/svg+xml"
        } else {
            return None;
        };
        Some(Self {
            media_type,
            content,
        })
    }
}
