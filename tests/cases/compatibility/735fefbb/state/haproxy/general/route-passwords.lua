-- Verifies passwords. HAProxy's crypt(3) needs a userlist, and thus a reload, and it lacks htpasswd's own formats.
local Request = require("haptic.request")
local credentials = Map.new("maps/credentials.map", Map._str)

local ALPHABET = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
local MAX_PASSWORD_BYTES = 256
-- Hashing blocks the thread, so each namespace gets at most this share of its time.
local CPU_SHARE = 0.2
local MAX_WAIT_MS = 3000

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

-- Returns whether the request has a valid user name and password of the Secret.
package.loaded["haptic.passwords"] = function(request, secret)
  local txn = request.txn
  local header = txn.sf:req_fhdr("authorization")
  local encoded = header:match("^[Bb][Aa][Ss][Ii][Cc] +([%w+/=]+)$")
  local user, password = (encoded and txn.sc:b64dec(encoded) or ""):match("^([^:]+):([^\0]*)$")
  local hash = user and credentials:lookup(secret .. "|" .. Request.encode(user, "[^%w._~-]"))
  if not hash or password:len() > MAX_PASSWORD_BYTES then return false end
  local attempt, start = attempts(txn.sc:sha2(hash .. "|" .. password)), milliseconds()
  local budget = budgets(secret:match("^[^/]*"))
  while attempt.valid == nil and budget.busy_until > milliseconds() do
    if milliseconds() - start > MAX_WAIT_MS then request:reply(429) end
    core.msleep(budget.busy_until - milliseconds())
  end
  if attempt.valid == nil then
    local before = os.clock()
    attempt.valid = is_password(txn, Request.decode(hash), password)
    budget.busy_until = milliseconds() + math.floor((os.clock() - before) * 1000 / CPU_SHARE)
    txn.http:req_set_header("authorization", header)
  end
  request.user = attempt.valid and user or nil
  return attempt.valid
end
