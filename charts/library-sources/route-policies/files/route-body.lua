-- Counts the bytes of a body whose size is not announced, on both sides of the hop of the backend `haptic-metered`.
local REASON_HEADER = "x-haptic-reason"
local BodyLimit = { id = "body limit", flags = filter.FLT_CFG_FL_HTX }
BodyLimit.__index = BodyLimit

function BodyLimit:new() return setmetatable({ action = self.action }, BodyLimit) end

-- HTTP/2 has no reason phrase, so a header carries it across the hop.
local function send_reason(txn, response)
  if txn.sf:so_name() == "metered" then response:set_header(REASON_HEADER, response:get_stline().reason) end
end

local function restore_reason(txn, response)
  local reason = txn.sf:res_fhdr(REASON_HEADER)
  response:del_header(REASON_HEADER)
  local status = response:get_stline().code
  -- A rule on this side may have changed the status.
  local is_same_status = (txn:get_var("txn.hop") or ""):match("%d+$") == status
  if reason ~= "" and is_same_status then response:set_status(tonumber(status), reason) end
end

function BodyLimit:http_headers(txn, message)
  if message:is_resp() then
    if self.action == "abort" then send_reason(txn, message) else restore_reason(txn, message) end
  else
    -- If only one direction is filtered, HAProxy stalls bidirectional streams. The bandwidth limit filters the response.
    self.remaining = tonumber(txn:get_var("txn.body_limit")) or txn:get_var("txn.bandwidth") and math.huge
  end
  if self.remaining then filter.register_data_filter(self, message.channel) end
end

function BodyLimit:http_payload(txn, message)
  if message:is_resp() then return end
  self.remaining = self.remaining - (message:body() or ""):len()
  if self.remaining >= 0 then return end
  if self.action ~= "abort" then
    txn:set_var("txn.too_large", 1)
    return
  end
  -- HAProxy calls this again after a reply. A second reply crashes 3.5.
  if self.has_replied then return filter.ERROR end
  self.has_replied = true
  txn:done(txn:reply({ status = 413 }))
end

core.register_filter("limit_body", BodyLimit, function(prototype, arguments)
  prototype.action = arguments[1]
  return prototype
end)
