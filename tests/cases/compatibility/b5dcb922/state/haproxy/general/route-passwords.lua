-- Verifies passwords. The agent computes the slow crypt(3) hashes, and without one HAProxy's userlist does.
local Request = require("haptic.request")
local credentials = Map.new("maps/credentials.map", Map._str)

local ALPHABET = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
local MAX_PASSWORD_BYTES = 256
-- Hashing blocks the thread, so each namespace gets at most this share of its time.
local CPU_SHARE = 0.2
local MAX_WAIT_MS = 3000
local AGENT = os.getenv("HAPTIC_PASSWORD_SOCKET")
local AGENT_TIMEOUT_SECONDS = 10
-- The SHA blocks of about a third of a second. Each round hashes the password twice.
local MAX_SHA_BLOCKS = 1000000

local function md5_crypt(converters, password, magic, salt)
  local function md5(text) return converters:digest(text, "md5") end
  local length = password:len()
  local input = password .. magic .. salt .. md5(password .. salt .. password):rep(length // 16 + 1):sub(1, length)
  while length > 0 do
    input, length = input .. (length & 1 == 1 and "\0" or password:sub(1, 1)), length >> 1
  end
  local digest = md5(input)
  for round = 0, 999 do
    local middle = (round % 3 ~= 0 and salt or "") .. (round % 7 ~= 0 and password or "")
    digest = md5(round & 1 == 1 and password .. middle .. digest or digest .. middle .. password)
  end
  local text = magic .. salt .. "$"
  for _, group in ipairs({ "\1\7\13", "\2\8\14", "\3\9\15", "\4\10\16", "\5\11\6", "\12" }) do
    local bits = 0
    for index = 1, group:len() do bits = bits << 8 | digest:byte(group:byte(index)) end
    for shift = 0, group:len() * 6, 6 do
      local digit = (bits >> shift & 63) + 1
      text = text .. ALPHABET:sub(digit, digit)
    end
  end
  return text
end

local function is_password(txn, hash, password)
  local converters = txn.sc
  -- Digests are compared, so that the time reveals nothing about the stored text.
  local function equal(a, b) return converters:sha1("=" .. a) == converters:sha1("=" .. b) end
  local magic, salt = hash:match("^(%$a?p?r?1%$)([^$]*)%$")
  if magic then return equal(hash, md5_crypt(converters, password, magic, salt)) end
  local scheme, rest = hash:match("^[{](%u+)}(.*)$")
  if scheme == "PLAIN" then return equal(rest, password) end
  if scheme == "SHA" or scheme == "SSHA" then
    local bytes = converters:b64dec(rest)
    return equal(bytes:sub(1, 20), converters:sha1(password .. bytes:sub(21)))
  end
  local rounds = tonumber((credentials:lookup("crypt|" .. rest) or ""):match("rounds=(%d+)")) or 0
  assert(rounds * ((120 + 2 * password:len()) // 64) <= MAX_SHA_BLOCKS, "a password is too long for its hash's rounds")
  txn.http:req_set_header("authorization", "Basic " .. converters:base64(rest .. ":" .. password))
  local accepted = txn.f:http_auth("haptic-passwords")
  return accepted == true or accepted == 1
end

local attempts = Request.cached(function() return {} end)
local budgets = Request.cached(function() return { busy_until = 0 } end)

local function milliseconds()
  local now = core.now()
  return now.sec * 1000 + now.usec // 1000
end

-- Sets `attempt.valid`. A browser sends several requests at once, and they share one result.
local function ask_agent(request, attempt, namespace, hash, password)
  while attempt.valid == nil and (attempt.pending_until or 0) > milliseconds() do core.msleep(10) end
  if attempt.valid ~= nil then return end
  attempt.pending_until = milliseconds() + MAX_WAIT_MS
  local socket, converters = core.tcp(), request.txn.sc
  socket:settimeout(AGENT_TIMEOUT_SECONDS)
  local line = ("%s %s %s\n"):format(namespace, converters:hex(hash), converters:hex(password))
  local result = socket:connect(AGENT) and socket:send(line) and socket:receive("*l")
  socket:close()
  attempt.pending_until = nil
  if result ~= "valid" and result ~= "invalid" then request:reply(result == "busy" and 429 or 503) end
  attempt.valid = result == "valid"
end

-- Sets `attempt.valid` for a password that is not in the cache.
local function verify(request, attempt, namespace, hash, password)
  local start, budget = milliseconds(), budgets(namespace)
  local slow_hash = AGENT and credentials:lookup("crypt|" .. hash:sub(("%7BCRYPT%7D"):len() + 1))
  if slow_hash then ask_agent(request, attempt, namespace, slow_hash, password) end
  while attempt.valid == nil and budget.busy_until > milliseconds() do
    if milliseconds() - start > MAX_WAIT_MS then request:reply(429) end
    core.msleep(budget.busy_until - milliseconds())
  end
  if attempt.valid ~= nil then return end
  local before, header = os.clock(), not request.authorization and request.txn.sf:req_fhdr("authorization")
  attempt.valid = is_password(request.txn, Request.decode(hash), password)
  budget.busy_until = milliseconds() + math.floor((os.clock() - before) * 1000 / CPU_SHARE)
  request:set_header("authorization", header)
end

-- Returns whether the request has a valid user name and password of the Secret.
package.loaded["haptic.passwords"] = function(request, secret)
  local txn = request.txn
  local header = request.authorization or txn.sf:req_fhdr("authorization")
  local encoded = header:match("^[Bb][Aa][Ss][Ii][Cc] +([%w+/=]+)$")
  local user, password = (encoded and txn.sc:b64dec(encoded) or ""):match("^([^:]+):([^\0]*)$")
  local hash = user and credentials:lookup(secret .. "|" .. Request.encode(user, "[^%w._~-]"))
  if not hash or password:len() > MAX_PASSWORD_BYTES then return false end
  local attempt = attempts(txn.sc:sha2(hash .. "|" .. password))
  if attempt.valid == nil then verify(request, attempt, secret:match("^[^/]*"), hash, password) end
  request.user = attempt.valid and user or nil
  return attempt.valid
end
