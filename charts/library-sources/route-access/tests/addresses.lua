local access, testing = require("haptic.access"), require("haptic.testing")
local test, equal = testing.test, testing.equal

test("a network includes exactly its addresses", function()
  for client, expected in pairs({
    ["10.0.0.15"] = false, ["10.0.0.16"] = true, ["10.0.0.19"] = true, ["10.0.0.20"] = false, ["192.0.2.1"] = true,
    ["2001:db8:7fff::1"] = true, ["2001:db8:8000::"] = false, ["a00:10::"] = false,
  }) do
    equal(access.includes("10.0.0.17/30,192.0.2.1,2001:db8::/33", client), expected, client)
  end
  equal(access.includes("::/0", "10.0.0.1"), false)
end)

test("an invalid client address is an error, and not a mismatch", function()
  for _, client in ipairs({ "", "10.0.0.256", "10.0.0", "1:2", "::g", "::12345" }) do
    equal(pcall(access.includes, "10.0.0.0/8", client), false, client)
  end
end)
