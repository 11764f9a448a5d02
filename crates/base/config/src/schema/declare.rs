//! The macro that turns one list of keys into the file's struct and the API's struct.

/// Declares a table. The crate's documentation describes the syntax.
macro_rules! settings {
    (
        $(#[$file_attribute:meta])*
        pub struct $file:ident {$(
            $(#[$key_attribute:meta])*
            pub $key:ident: $file_type:ty $(= $default:expr)?,
            $(api($access:ident, $api_type:ty, $description:tt $(, $field_attribute:meta)?),)?
        )*}

        $(#[$api_attribute:meta])*
        pub struct $api:ident;
    ) => {
        $(#[$file_attribute])*
        #[derive(::serde::Deserialize)]
        #[serde(default, deny_unknown_fields)]
        pub struct $file {$(
            $(#[$key_attribute])*
            pub $key: $file_type,
        )*}

        impl Default for $file {
            fn default() -> Self {
                Self { $($key: settings!(@default $($default)?),)* }
            }
        }

        #[cfg(feature = "api")]
        $(#[$api_attribute])*
        #[derive(Clone, Default, PartialEq, Eq, ::serde::Serialize, ::serde::Deserialize, ::utoipa::ToSchema)]
        #[serde(deny_unknown_fields)]
        pub struct $api {$($(
            #[doc = $description]
            $(#[$field_attribute])?
            pub $key: Option<$api_type>,
        )?)*}

        #[cfg(feature = "api")]
        impl $crate::schema::api::ApiValue for $api {
            const KIND: $crate::schema::api::Kind = $crate::schema::api::Kind::Table(&[$($(
                $crate::schema::api::Field {
                    identifier: stringify!($key),
                    access: $crate::schema::api::Access::$access,
                    kind: <$api_type>::KIND,
                    description: $description,
                },
            )?)*]);

            fn collect_secrets<'a>(&'a mut self, path: &[&str], found: &mut $crate::schema::api::SecretFields<'a>) {$($(
                if let Some(value) = &mut self.$key {
                    <$api_type>::collect_secrets(value, &[path, &[stringify!($key)]].concat(), found);
                }
            )?)*}
        }
    };
    (@default) => { Default::default() };
    (@default $value:expr) => { $value };
}
