-- CGI-style servers treat `_` as `-`, so a route that removes or replaces a header removes all its spellings.
local checks = require("haptic.checks")

core.register_action("remove_spellings", { "http-req" }, checks.editing(function(txn)
  local block = txn.c:b64dec(("&" .. txn:get_var("txn.filters")):match("&request_remove=([^&]*)"))
  local names = {}
  -- The block has each name after its length, which takes one byte below 240 and two above.
  local position = 1
  while block:byte(position) ~= 0 do
    local length = block:byte(position)
    if length >= 240 then length, position = length + (block:byte(position + 1) << 4), position + 1 end
    names[block:sub(position + 1, position + length):lower():gsub("_", "-")] = true
    position = position + length + 1
  end
  for name in pairs(txn.http:req_get_headers()) do
    if names[name:gsub("_", "-")] then txn.http:req_del_header(name) end
  end
end))
