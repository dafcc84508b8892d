# The image for the HAProxy pods: the haptic agent and the HAProxy that it manages.
# `make images` builds it. The build context is a root file system from assemble.sh.
FROM scratch
ARG HAPROXY_VERSION
COPY . /
# The agent looks up HAProxy in PATH, and `kubectl exec` looks up haptic there.
ENV PATH=/usr/local/bin:/opt/haproxy/${HAPROXY_VERSION}
USER 65532:65532
WORKDIR /
EXPOSE 8080 8443 5555 5557
ENTRYPOINT ["/haptic"]
CMD ["agent", "--help"]
