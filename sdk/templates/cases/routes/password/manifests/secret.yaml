apiVersion: v1
kind: Secret
metadata: {name: staff, namespace: shop}
stringData: {auth: "alice:$5$example$7rm9gPmvYlZv8zv2yqWXIzCk8obKkiLzs/1uhviWa.1"}
