-- Returns the commands that recreate the store's keys. No key expires, and the state of plugins lasts 100 years longer.
local CENTURY_MS = 100 * 365 * 24 * 3600 * 1000
local commands = {}

local function add(command, ...)
  for _, argument in ipairs({ ... }) do
    local escaped = argument:gsub("[^%w:{}/._-]", function(byte) return string.format("\\x%02x", byte:byte()) end)
    command = command .. ' "' .. escaped .. '"'
  end
  table.insert(commands, command)
end

for _, key in ipairs(redis.call("KEYS", "*")) do
  local kind = redis.call("TYPE", key).ok
  if kind == "hash" then
    add("HSET", key, unpack(redis.call("HGETALL", key)))
  elseif kind == "zset" then
    for _, member in ipairs(redis.call("ZRANGE", key, 0, -1)) do
      add("ZADD", key, string.format("%.0f", redis.call("ZSCORE", key, member) + CENTURY_MS), member)
    end
  else
    add("SET", key, redis.call("GET", key))
  end
end
table.sort(commands)
return commands
