module example.com/example-plugin

go 1.27
