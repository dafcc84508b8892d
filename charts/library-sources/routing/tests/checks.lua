local checks, testing = require("haptic.checks"), require("haptic.testing")
local test, equal = testing.test, testing.equal

test("only an anchored pattern must match at the start", function()
  equal(checks.match(checks.budget(), "^b", "ab"), nil)
  equal(checks.match(checks.budget(), "^c|b", "ab")[1], "b")
end)

test("too much backtracking is an error, and not a mismatch", function()
  equal(pcall(checks.match, checks.budget(), "^(a|aa)+$", ("a"):rep(100) .. "b"), false)
end)

test("the tenant is the namespace of any kind of route", function()
  for _, route in ipairs({ "shop/web", "shop/", "HTTPRoute/shop/web" }) do equal(checks.tenant(route), "shop") end
end)
