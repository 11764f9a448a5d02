//! Each user's last write in Redis, for the readers that have no cookie of it: another device, or the user of a webhook.
//!
//! A stored token only moves forward, in whichever order two writers store theirs. Where Redis fails, a read is sent to the
//! primary, not refused.

use std::sync::LazyLock;
use std::time::Duration;
use std::{fmt, io};

use redis::aio::ConnectionLike;
use redis::{RedisResult, Script};
use tokio::time::timeout;

use crate::token::Token;

/// Compares timeline and LSN in parts of 32 bits: Lua's numbers hold no more than 53, and its texts compare by the locale.
const KEEP_LATEST: &str = "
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

/// The last write of each user, under the key `last_write:USER`, for [`Token::LIFETIME`].
///
/// `C` is a connection that reconnects, such as `redis::aio::ConnectionManager`. It must read from Redis's primary.
#[derive(Clone)]
pub struct LastWrites<C> {
    /// What stands before a user's name in a key. Default `last_write:`. Services of different clusters need different ones.
    pub prefix: String,
    /// The time that Redis may take. Default 100 ms.
    pub timeout: Duration,
    connection: C,
}

impl<C: ConnectionLike + Clone> LastWrites<C> {
    /// Uses this connection.
    pub fn new(connection: C) -> Self {
        Self {
            prefix: "last_write:".into(),
            timeout: Duration::from_millis(100),
            connection,
        }
    }

    /// Stores a user's token, unless a later one is there. After an error, the user's other devices may miss the write for
    /// as long as a replica lags.
    pub async fn remember(&self, user: &str, token: Token) -> RedisResult<()> {
        static SCRIPT: LazyLock<Script> = LazyLock::new(|| Script::new(KEEP_LATEST));
        let mut call = SCRIPT.key(self.key(user));
        call.arg(token.to_string()).arg(Token::LIFETIME.as_secs());
        self.within(call.invoke_async(&mut self.connection.clone()))
            .await
    }

    /// Returns the token of a user's last write; `None` if the user has not written lately. If Redis fails, the token raises
    /// [`Doubt::Unrecalled`](crate::Doubt::Unrecalled).
    pub async fn recall(&self, user: &str) -> Option<Token> {
        let (get, mut connection) = (redis::Cmd::get(self.key(user)), self.connection.clone());
        match self
            .within(get.query_async::<Option<Vec<u8>>>(&mut connection))
            .await
        {
            Ok(text) => text.map(Token::parse),
            Err(error) => {
                tracing::debug!(%error, "cannot recall a user's last write");
                Some(Token::unrecalled())
            }
        }
    }

    fn key(&self, user: &str) -> String {
        [&self.prefix, user].concat()
    }

    async fn within<T>(&self, call: impl Future<Output = RedisResult<T>>) -> RedisResult<T> {
        timeout(self.timeout, call).await.unwrap_or_else(|_| {
            let silent = format!("Redis was silent for {:?}", self.timeout);
            Err(io::Error::new(io::ErrorKind::TimedOut, silent).into())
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
