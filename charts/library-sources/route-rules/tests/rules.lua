local Request, rules, testing = require("haptic.request"), require("haptic.rules"), require("haptic.testing")
local test, equal = testing.test, testing.equal

local function apply(policy, path)
  local request = setmetatable({ policy = policy, path = path, query = "q=1", variables = {}, groups = {} }, Request)
  request.reply = function(_, status) request.result = { status = status } end
  rules.apply(request)
  return request
end

local function location(match, path, rule)
  return { match = match, path = path, block = { rules = { rule } } }
end

test("a rewrite keeps the query unless its target ends with a question mark", function()
  for target, expected in pairs({ ["/$1"] = "/a&b?q=1", ["/?p=$1"] = "/?p=a%26b&q=1", ["/x?"] = "/x?" }) do
    local request = apply({ rules = { { "rewrite", "^/app/(.*)", target, "break" } } }, "/app/a&b")
    equal(request.path .. "?" .. request.query, expected)
  end
end)

test("locations have the precedence of nginx", function()
  local locations = {}
  for _, entry in ipairs({ { "prefix", "/a" }, { "iregex", "x$" }, { "priority", "/a/b" }, { "exact", "/a/b/x" } }) do
    table.insert(locations, location(entry[1], entry[2], { "return", 200, entry[1] }))
  end
  for path, expected in pairs({ ["/a/"] = "prefix", ["/a/X"] = "iregex", ["/a/bx"] = "priority", ["/a/b/x"] = "exact" }) do
    equal(apply({ server = { locations = locations } }, path).result.text, expected)
  end
end)

test("a cycle of rewrites stops with 500", function()
  equal(apply({ server = { locations = { location("prefix", "/", { "rewrite", "^", "/a", "last" }) } } }, "/").result.status, 500)
end)
