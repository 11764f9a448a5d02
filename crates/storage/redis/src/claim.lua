-- Claims an event: creates the record if it is absent, takes it over if its lease has expired, and otherwise reports
-- its state. Implements store::rules::claim.
-- KEYS[1]  the claim record
-- ARGV[1]  the claimant's token
-- ARGV[2]  the lease (ms)
-- ARGV[3]  the record's time to live (ms)
-- ARGV[4]  the message group id
-- ARGV[5]  the queue
-- ARGV[6]  the content digest
-- ARGV[7]  the token of an owner to take over from, or ''
-- ARGV[8]  the record version
-- ARGV[9]  the longest plausible lease (ms)
-- ARGV[10] the content digest to compare with version 1 records
-- ARGV[11] '1' if a record with a different content digest still belongs to this event
local key = KEYS[1]
local token, take_over = ARGV[1], ARGV[7]
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local function whole(number) return string.format('%.0f', number) end

local lease_until = now + ARGV[2]
local expires_at = math.ceil((now + ARGV[3]) / 1000)
-- The scripts check expires_at themselves. The key expires a minute later, only to free memory.
local function write(...)
  redis.call('HSET', key, ...)
  redis.call('PEXPIREAT', key, whole(expires_at * 1000 + 60000))
end

local found = redis.call('HMGET', key, 'state', 'token', 'lease_until', 'expires_at', 'generation', 'group',
  'queue', 'first_at', 'body_sha256', 'version')
local state, owner = found[1], found[2]

if not state or found[4] * 1000 <= now then
  write('version', ARGV[8], 'state', 'processing', 'token', token, 'lease_until', whole(lease_until),
    'first_at', whole(now), 'generation', '0', 'group', ARGV[4], 'queue', ARGV[5], 'body_sha256', ARGV[6],
    'expires_at', whole(expires_at))
  -- Delete stale fields after the HSET, because a server that is out of memory rejects only a script's first write.
  -- A record that did not exist has no stale fields.
  if state then redis.call('HDEL', key, 'accepted_at', 'response') end
  return {whole(now), 'owner', '0', ARGV[4], ARGV[5], whole(now), '0'}
end

local content = found[10] == '1' and ARGV[10] or ARGV[6]
if ARGV[11] ~= '1' and found[9] ~= content then
  return {whole(now), 'other event'}
end

if state == 'accepted' then
  return {whole(now), 'duplicate', redis.call('HGETALL', key)}
end

local left = found[3] - now
if left > 0 and left <= tonumber(ARGV[9]) and owner ~= token and owner ~= take_over then
  return {whole(now), 'in flight', whole(left), owner}
end

-- A takeover changes only the token, the lease and the expiry. All other fields are preserved.
expires_at = math.max(expires_at, tonumber(found[4]))
write('token', token, 'lease_until', whole(lease_until), 'expires_at', whole(expires_at))
return {whole(now), 'owner', found[5], found[6], found[7], found[8], '1'}
