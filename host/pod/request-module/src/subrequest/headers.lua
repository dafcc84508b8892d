-- Returns the table of headers for HAProxy's HTTP client. Each name and each value of `block` follows its length.
-- Lua builds these tables much faster than a module, whose every allocation is a protected call.
local block = ...
local headers, position = {}, 1
while position <= #block do
  local name, value
  name, value, position = string.unpack("<s8s8", block, position)
  local values = headers[name]
  if values then values[#values + 1] = value else headers[name] = { value } end
end
return headers
