-- Records that the event's message is in the queue. Implements store::rules::settles.
-- KEYS[1]   the claim record
-- ARGV[1]   the generation
-- ARGV[2]   expires_at (s)
-- ARGV[3]   '1' to write even if the record is unchanged, because WAIT covers only writes made on its own connection
-- ARGV[4..] the new record, as alternating field names and values
local key = KEYS[1]
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local function whole(number) return string.format('%.0f', number) end

-- Optional fields, which the existing record may have although the new one does not.
local passing = {'accepted_at', 'response'}
local found = redis.call('HMGET', key, 'state', 'generation', 'expires_at', 'version', unpack(passing))
local absent = not found[1] or found[3] * 1000 <= now
if not absent and (found[1] ~= 'processing' or tonumber(found[2]) > tonumber(ARGV[1])) then
  if ARGV[3] == '1' then
    redis.call('HSET', key, 'version', found[4])
  end
  return {whole(now), 'kept'}
end

local record, has = {}, {}
for i = 4, #ARGV do
  record[#record + 1] = ARGV[i]
  if i % 2 == 0 then has[ARGV[i]] = true end
end
-- Write before deleting stale fields, because a server that is out of memory rejects only a script's first write.
redis.call('HSET', key, unpack(record))
for i, field in ipairs(passing) do
  if found[4 + i] and not has[field] then redis.call('HDEL', key, field) end
end
redis.call('PEXPIREAT', key, whole(ARGV[2] * 1000 + 60000))
return {whole(now), 'settled'}
