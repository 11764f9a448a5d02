//! Stores the token of each user's last write in Redis, for readers that did not receive it as a cookie. Examples are a
//! user's second device, and a user whose data was changed by a webhook.
//!
//! A stored token only moves forward, regardless of the order in which concurrent writers store their tokens. If Redis
//! fails, the read is sent to the primary instead of being rejected.

use std::sync::LazyLock;
use std::time::Duration;
use std::{fmt, io};

use redis::aio::ConnectionLike;
use redis::{RedisResult, Script};
use tokio::time::timeout;

use crate::token::Token;

/// A Lua script that stores a token unless a later one is already stored. It compares the timeline and the LSN in
/// 32-bit parts, because Lua numbers have only 53 bits of precision and Lua string comparison depends on the locale.
const KEEP_LATEST_SCRIPT: &str = "
local function is_later(held, new)
    if #held ~= #new or held:sub(1, 19) ~= new:sub(1, 19) then return false end
    for _, at in ipairs({20, 29, 37}) do
        local a, b = tonumber(held:sub(at, at + 7), 16), tonumber(new:sub(at, at + 7), 16)
        if a ~= b then return a and b and a > b end
    end
end
local held = redis.call('GET', KEYS[1])
if not (held and is_later(held, ARGV[1])) then redis.call('SET', KEYS[1], ARGV[1], 'EX', ARGV[2]) end
";

/// A Redis store for the token of each user's last write.
///
/// A token is stored under the key `last_write:USER` and expires after [`Token::LIFETIME`].
///
/// `C` should be a connection that reconnects automatically, such as `redis::aio::ConnectionManager`. It must read from
/// the Redis primary.
#[derive(Clone)]
pub struct LastWrites<C> {
    /// The key prefix, which is followed by the user's name. Defaults to `last_write:`. Services that use different
    /// PostgreSQL clusters need different prefixes.
    pub prefix: String,
    /// The timeout for each Redis call. Defaults to 100 ms.
    pub timeout: Duration,
    connection: C,
}

impl<C: ConnectionLike + Clone> LastWrites<C> {
    /// Creates a store that uses `connection`, with the default prefix and timeout.
    pub fn new(connection: C) -> Self {
        Self {
            prefix: "last_write:".into(),
            timeout: Duration::from_millis(100),
            connection,
        }
    }

    /// Stores a user's token, unless a later token is already stored.
    ///
    /// If this returns an error, the user's other devices may not see the write until the replicas have caught up.
    pub async fn remember(&self, user: &str, token: Token) -> RedisResult<()> {
        static SCRIPT: LazyLock<Script> = LazyLock::new(|| Script::new(KEEP_LATEST_SCRIPT));
        let mut invocation = SCRIPT.key(self.key(user));
        invocation
            .arg(token.to_string())
            .arg(Token::LIFETIME.as_secs());
        self.with_timeout(invocation.invoke_async(&mut self.connection.clone()))
            .await
    }

    /// Returns the token of a user's last write, or `None` if the user has not written recently.
    ///
    /// If Redis fails, this returns a placeholder token. A read with that token reports
    /// [`Doubt::Unrecalled`](crate::Doubt::Unrecalled).
    pub async fn recall(&self, user: &str) -> Option<Token> {
        let get = redis::Cmd::get(self.key(user));
        let mut connection = self.connection.clone();
        match self
            .with_timeout(get.query_async::<Option<Vec<u8>>>(&mut connection))
            .await
        {
            Ok(text) => text.map(Token::parse),
            Err(error) => {
                tracing::debug!(%error, "cannot recall a user's last write");
                Some(Token::lookup_failed())
            }
        }
    }

    fn key(&self, user: &str) -> String {
        [&self.prefix, user].concat()
    }

    async fn with_timeout<T>(&self, call: impl Future<Output = RedisResult<T>>) -> RedisResult<T> {
        timeout(self.timeout, call).await.unwrap_or_else(|_| {
            let timeout_message = format!("Redis did not respond within {:?}", self.timeout);
            Err(io::Error::new(io::ErrorKind::TimedOut, timeout_message).into())
        })
    }
}

impl<C> fmt::Debug for LastWrites<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LastWrites")
            .field("prefix", &self.prefix)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}
