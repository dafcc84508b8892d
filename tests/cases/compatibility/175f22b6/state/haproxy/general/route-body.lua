-- Counts the bytes of a body whose size is not announced, on both sides of the hop of the backend `haptic-metered`.
local BodyLimit = { id = "body limit", flags = filter.FLT_CFG_FL_HTX }
BodyLimit.__index = BodyLimit

function BodyLimit:new() return setmetatable({ action = self.action }, BodyLimit) end

function BodyLimit:http_headers(txn, message)
  -- If only one direction is filtered, HAProxy stalls bidirectional streams. The bandwidth limit filters the response.
  if not message:is_resp() then
    self.remaining = tonumber(txn:get_var("txn.body_limit")) or txn:get_var("txn.bandwidth") and math.huge
  end
  if self.remaining then filter.register_data_filter(self, message.channel) end
end

function BodyLimit:http_payload(txn, message)
  if message:is_resp() then return end
  self.remaining = self.remaining - (message:body() or ""):len()
  if self.remaining >= 0 then return end
  if self.action == "abort" then txn:done(txn:reply({ status = 413 })) else txn:set_var("txn.too_large", 1) end
end

core.register_filter("limit_body", BodyLimit, function(prototype, arguments)
  prototype.action = arguments[1]
  return prototype
end)
