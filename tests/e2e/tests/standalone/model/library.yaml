# Adds files and a unit that HAProxy can reject to the bundled libraries. ConfigMaps supply their content.
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata: {name: model, namespace: haptic}
spec:
  revision: "1"
  watchedResources:
    settings: {apiVersion: v1, resources: configmaps, indexBy: [metadata.name]}
  files:
    deny.lst:
      template: |
        {% for item in resources.settings.fetch("files") %}
        {{ item.data.denied }}
        {% endfor %}
    403.http:
      template: |
        HTTP/1.1 403 Forbidden
        Content-Type: text/plain

        page {% for item in resources.settings.fetch("files") %}{{ item.data.page }}{% endfor %}.
  templateSnippets:
    frontend/45-model:
      template: |
        errorfile 403 general/403.http
        http-request deny if { path -f general/deny.lst }
    routed/99-model:
      template: |
        use_backend model-hashed if { var(txn.host) -m str hashed.test }
    # A written section with the pods of all tenants.
    backends/90-model:
      template: |
        backend model-hashed from haptic
          balance uri
          hash-type consistent
          http-response set-header X-Chosen %si
          {% for slice in resources.endpointslices.fetch("shop") if slice.ports[0].port == 9100 %}
          {% for pod in slice.endpoints or [] if pod.targetRef %}
          {{ server(slice.metadata.name ~ pod.targetRef.name, pod.addresses[0], 9100, disabled=not pod.conditions.ready) }}
          {% endfor %}
          {% endfor %}
    units/90-model:
      template: |
        {{ render_each("model-gate", resources.settings.fetch("gate")) }}
    # A broken page reaches the pod without a reload, so only the render gate notices it.
    model-gate:
      template: |
        {% call backend("model-gate", from="haptic") %}
          errorfile 503 {{ file("gate.page", item.data.page, reload_on_change=false) }}
          timeout {{ item.data.timeout }} 1s
        {% endcall %}
