-- Aborts a request at its trailers, which HAProxy 3.0 cannot remove from a stream.
local Trailers = { id = "trailers", flags = filter.FLT_CFG_FL_HTX }
Trailers.__index = Trailers

function Trailers:new() return setmetatable({}, self) end

function Trailers:http_headers(txn, message)
  -- If only the request is filtered, HAProxy stalls large responses of bidirectional streams.
  if not message:is_resp() then self.is_active = txn:get_var("txn.trailers") == "reject" end
  if self.is_active then filter.register_data_filter(self, message.channel) end
end

-- The input consists of the body's data, the trailers, and one byte for their end.
function Trailers.http_payload(_, txn, message)
  if message:is_resp() or message:input() <= (message:body() or ""):len() + 1 then return end
  -- `done` closes both sides and leaves through an error. HAProxy would still forward the input unless this returns 0.
  pcall(txn.done, txn)
  return 0
end

core.register_filter("reject_trailers", Trailers, function(prototype) return prototype end)
