-- The assertions of the Lua unit tests. An error makes `haproxy -c` fail.
local testing = {}
package.loaded["haptic.testing"] = testing

---@param name string
---@param body fun()
function testing.test(name, body)
  local passed, message = pcall(body)
  if not passed then error(name .. ": " .. tostring(message), 0) end
  print("ok  " .. name)
end

---@param actual any
---@param expected any
---@param subject? string
function testing.equal(actual, expected, subject)
  if actual ~= expected then error(("expected %s, got %s %s"):format(expected, actual, subject or ""), 2) end
end
