local spread = unpack or table.unpack
local length = table.getn or rawlen
if jit then
  jit.off()
end
return spread, length
