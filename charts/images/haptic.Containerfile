# The controller image: haptic and the HAProxy builds that validate rendered configurations.
# `make images` builds it. The build context is a root file system from assemble.sh.
FROM scratch
ARG HAPROXY_VERSION
COPY . /
# For commands such as `kubectl exec POD -- haptic doctor`.
ENV PATH=/usr/local/bin:/opt/haproxy/${HAPROXY_VERSION}
USER 65532:65532
WORKDIR /
EXPOSE 8080 9090 9443
ENTRYPOINT ["/haptic"]
CMD ["run", "--help"]
