local Request, testing = require("haptic.request"), require("haptic.testing")
local test, equal = testing.test, testing.equal

test("accepts the same policies as the route model", function()
  local count = 0
  for line in io.lines(os.getenv("HAPTIC_LIBRARY_SOURCES") .. "/route-policies/tests/policies.txt") do
    local verdict, text = line:match("^(%l+) (.*)")
    if verdict then
      local is_valid, policy = pcall(Request.parse_policy, text)
      equal(is_valid, verdict ~= "invalid", text)
      if is_valid and policy.basic then equal(policy.basic.realm, '"é" \\u0041 ]\t\1') end
      count = count + 1
    end
  end
  assert(count > 20)
end)

test("normalizes slashes and dot segments", function()
  for path, normal in pairs({ ["//a/./b"] = "/a/b", ["/../a/"] = "/a/", ["/a/b/.."] = "/a/", ["/a/..b"] = "/a/..b" }) do
    equal(Request.normalize(path), normal)
  end
end)

test("returns the groups after one that did not match", function()
  equal(Request.match("^/(a)?(b)", "/b")[3], "b")
end)

test("expands each variable once", function()
  local request = setmetatable({ variables = {}, groups = { "", "a b" }, path = "/$args", query = "x&ID=7" }, Request)
  equal(request:expand("$$ ${uri}! $arg_id $1$2", " "), "$ /$args! 7 a%20b")
end)

test("a line break cannot end a header", function()
  equal(Request.header_value("a\r\nb: c"), "a%0D%0Ab: c")
end)
