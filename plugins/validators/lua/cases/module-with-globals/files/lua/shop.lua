core.register_fetches("price", function()
  require("prices")
  return price_list.default
end)
