-- The calls into HAProxy that could otherwise block a thread or fail unnoticed: matching patterns and adding headers.
local checks = {}
package.loaded["haptic.checks"] = checks

-- PCRE counts backtracking steps, and each of them may scan the whole subject. This limits their product.
local MAX_SCANNED_BYTES = 1 << 26
local MAX_STEPS = 100000
local MAX_CACHED_PATTERNS = 8192
-- A request that has matched for a slice, or has a long subject, waits for its namespace's share of the thread.
local SLICE_MS = 5
local SHORT_SUBJECT_BYTES = 128
local CPU_SHARE = 0.25
local MAX_WAIT_MS = 2000
local MAX_MS_WITHOUT_WAITING = 200

local busy_until, compiled, compiled_count = {}, {}, 0

local function milliseconds()
  local now = core.now()
  return now.sec * 1000 + now.usec // 1000
end

-- Returns the namespace in `NAMESPACE/NAME` or `KIND/NAMESPACE/NAME`.
function checks.tenant(route)
  return (route or ""):match("([^/]*)/[^/]*$") or ""
end

-- Returns the time budget of one request. Without a tenant, it never waits, as scripts on a finished response must not.
function checks.budget(tenant)
  return { tenant = tenant, spent = 0 }
end

local function wait_for_turn(budget)
  budget.deadline = budget.deadline or milliseconds() + MAX_WAIT_MS
  while (busy_until[budget.tenant] or 0) > milliseconds() do
    assert(busy_until[budget.tenant] < budget.deadline, "the regular expressions of a namespace take too much time")
    core.msleep(busy_until[budget.tenant] - milliseconds())
  end
end

local function charge(budget, seconds)
  budget.spent = budget.spent + seconds * 1000
  if not budget.tenant then
    assert(budget.spent < MAX_MS_WITHOUT_WAITING, "a route's regular expressions take too much time")
  elseif budget.spent > SLICE_MS then
    local start = math.max(milliseconds(), busy_until[budget.tenant] or 0)
    busy_until[budget.tenant], budget.spent, budget.is_slow = start + math.ceil(budget.spent / CPU_SHARE), 0, true
  end
end

-- Charges other work than matching to a tenant's budget, and waits if it has used up its slice.
function checks.spend(budget, seconds)
  charge(budget, seconds)
  if budget.is_slow then wait_for_turn(budget) end
end

local function is_anchored(pattern)
  local outer = pattern:gsub("^%(%?i%)", ""):gsub("\\.", "x"):gsub("%[%^?.[^%]]*%]", "x")
  return outer:find("^%^[^?*{]") and not outer:gsub("%b()", ""):find("|", 1, true) and not pattern:find("\\Q", 1, true)
end

-- PCRE applies its limit to each start position, so the pattern itself does the search.
local function compile(pattern, steps, suffix)
  local key = steps .. suffix .. " " .. pattern
  if not compiled[key] then
    -- A Unicode property costs several times as much for each byte.
    local limit = math.min(MAX_STEPS, pattern:find("\\[pPX]") and steps // 16 or steps)
    local start = is_anchored(pattern) and "" or "(?s:.*?)\\K"
    local valid, regex = Regex.new(("(*LIMIT_MATCH=%d)\\A(?:%s(?:%s)%s)"):format(limit, start, pattern, suffix), true)
    assert(valid, "a route has an invalid regular expression")
    if compiled_count >= MAX_CACHED_PATTERNS then compiled, compiled_count = {}, 0 end
    compiled[key], compiled_count = regex, compiled_count + 1
  end
  return compiled[key]
end

local function run(budget, pattern, suffix, subject)
  if budget.tenant and (budget.is_slow or subject:len() > SHORT_SUBJECT_BYTES) then wait_for_turn(budget) end
  local length, before = 512, os.clock()
  while length < subject:len() do length = length * 2 end
  local matched, groups = compile(pattern, MAX_SCANNED_BYTES // length, suffix):match(subject)
  charge(budget, os.clock() - before)
  return matched and groups or nil
end

-- Returns the first match and its groups, or nil. Raises an error at a limit, which must not count as a mismatch.
function checks.match(budget, pattern, subject)
  local groups = run(budget, pattern, "", subject)
  -- HAProxy reports a limit as a mismatch. With an empty alternative, a pattern can fail in no other way.
  assert(groups or run(budget, pattern, "|", subject), "a route's regular expression backtracks too much")
  return groups
end

-- Adds a header to the message `req` or `res`. HAProxy does not report that the buffer is full.
function checks.add_header(txn, message, name, value)
  local count = txn.f[message .. "_fhdr_cnt"]
  local before = count(txn.f, name)
  txn.http[message .. "_add_header"](txn.http, name, value)
  assert(count(txn.f, name) > before, "a route's headers do not fit into the buffer")
end

-- Iterates over the names of a header block, and over its values if it `has_values`. Each string has its length in HAProxy's
-- variable-length encoding.
function checks.read_headers(block, has_values)
  local position = 1
  local function read()
    local length, shift = block:byte(position), 4
    position = position + 1
    local more = length >= 240
    while more do
      local byte = block:byte(position)
      length, shift, position, more = length + (byte << shift), shift + 7, position + 1, byte >= 128
    end
    position = position + length
    return block:sub(position - length, position - 1)
  end
  return function()
    local name = read()
    if name ~= "" then return name, has_values and read() end
  end
end

function checks.remove_headers(txn, message, block)
  for name in checks.read_headers(block) do txn.http[message .. "_del_header"](txn.http, name) end
end

function checks.add_headers(txn, message, block)
  for name, value in checks.read_headers(block, true) do checks.add_header(txn, message, name, value) end
end

-- Runs `edit`, and makes the rules fail the request unless it returns. A response with status 500 is left as it is.
function checks.editing(edit)
  return function(txn)
    if txn:get_var("txn.editing") then return end
    txn:set_var("txn.editing", 1)
    edit(txn)
    txn:unset_var("txn.editing")
  end
end
