# Unum as a container: one program, the five libraries that it needs, the certificates that it trusts, and nothing else.
#
# The run-time base is empty. A program that links Swift's libraries statically still needs the C library, because name
# look-ups only work with a shared one. So the loader and the few shared libraries that the program names are copied from
# the build stage. They take about 5 MB. debian:bookworm-slim would add some 75 MB, a shell, a package manager and their
# security notices; a fully static C library cannot look names up. The empty base has a cost: there is no shell for
# debugging (see deploy/docs/Containers.md for what to do instead), and a fix in the C library arrives only with a
# new build.
#
#   docker build -t unum .                   the image
#   docker build --target test .             runs the tests, on a machine that has only Docker
#
# An image for others to pull should say where it comes from: --build-arg SOURCE=<the repository's address>
# --build-arg REVISION=<the commit>. The build cannot find out by itself, because the history is not part of it.

FROM swift:6.3-bookworm AS build
WORKDIR /src
COPY Package.swift ./
COPY Sources ./Sources
COPY Tests ./Tests
COPY deploy/build ./deploy/
COPY deploy/packaging/notices ./deploy/packaging/
SHELL ["/bin/bash", "-euo", "pipefail", "-c"]
# Compiled files stay in the builder's cache, so a second build compiles only what changed. The same step copies the
# program and its libraries' licences out, because a cache is not part of any layer; /unum keeps its symbols.
RUN --mount=type=cache,id=unum-release,target=/src/.build,sharing=locked \
    --mount=type=cache,id=unum-packages,target=/var/cache/swiftpm,sharing=locked \
    deploy/build --product unum --cache-path /var/cache/swiftpm && \
    cp .build/release/unum /unum && \
    install -D --strip /unum /image/usr/bin/unum && \
    mkdir -p /image/usr/share/doc/unum && \
    deploy/packaging/notices > /image/usr/share/doc/unum/NOTICES.txt
# `deploy/package` takes the program and these files from the image.
COPY LICENSE /image/usr/share/doc/unum/
COPY deploy/packaging/unum.1 /image/usr/share/man/man1/
RUN share=/image/usr/share && \
    mkdir -p $share/bash-completion/completions $share/zsh/site-functions $share/fish/vendor_completions.d && \
    /image/usr/bin/unum --generate-completion-script bash > $share/bash-completion/completions/unum && \
    /image/usr/bin/unum --generate-completion-script zsh > $share/zsh/site-functions/_unum && \
    /image/usr/bin/unum --generate-completion-script fish > $share/fish/vendor_completions.d/unum.fish
# Copy the loader and the libraries to the paths where the program looks for them. glibc's built-in order of host look-ups
# has changed between versions, so we write it down: /etc/hosts first, as Docker and Kubernetes expect. Without
# `multi on`, a name in that file would stand only for its first address.
#
# Clients such as `unum get https://…` need the authorities' certificates.
#
# An empty volume gets the owner and the mode of the directory that it covers. With the mode of /tmp, a node can write to a
# new volume at /data whichever user it runs as (`--user`).
RUN ldd /image/usr/bin/unum | grep -o '/lib[^ ]*' | xargs -I{} cp -L --parents {} /image && \
    mkdir -p /image/etc && \
    echo 'hosts: files dns' > /image/etc/nsswitch.conf && \
    echo 'multi on' > /image/etc/host.conf && \
    install -D -m 644 /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/ca-certificates.crt && \
    install -d -m 1777 -o 10001 -g 10001 /image/data
# The versions and licences of what we copied from Debian, at the paths where scanners for vulnerabilities look.
RUN mkdir -p /image/var/lib/dpkg/status.d && \
    for package in libc6 libgcc-s1 libstdc++6 zlib1g ca-certificates; do \
      dpkg --status $package > /image/var/lib/dpkg/status.d/$package && \
      find /usr/share/doc -follow -path "*/$package/copyright" -exec install -D -m 644 {} /image{} ';'; \
    done

# The tests of `swift test`. Some of them read files outside of Sources and Tests.
FROM swift:6.3-bookworm AS test
WORKDIR /src
COPY . .
# The package manager's download cache.
ENV XDG_CACHE_HOME=/var/cache
RUN --mount=type=cache,id=unum-debug,target=/src/.build,sharing=locked \
    --mount=type=cache,id=unum-test-packages,target=/var/cache/org.swift.swiftpm,sharing=locked \
    swift test

FROM scratch
# The program's own version; a test compares them.
ARG VERSION=0.2.0
ARG SOURCE=
ARG REVISION=
LABEL org.opencontainers.image.title="unum" \
      org.opencontainers.image.description="Many nodes, one value: a database that holds one integer and gossips it." \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.source="${SOURCE}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.licenses="MIT" \
      org.opencontainers.image.base.name="scratch"
COPY --from=build /image /
ENV PATH=/usr/bin
# A node keeps its value in a volume, which it can write to also with `--read-only`. Without `--volume NAME:/data`, each
# container gets an unnamed one.
ENV DATA_DIR=/data
VOLUME /data
# A number, so that Kubernetes can see that it is not root. The image has no list of users.
USER 10001:10001
EXPOSE 7946/udp 8080/tcp
# On SIGTERM the node tells the others that it is leaving. It takes at most five of the ten seconds that Docker waits.
# SIGTERM is the default, but unless an image states its signal, Docker resumes a paused container on SIGHUP.
STOPSIGNAL SIGTERM
# Asks the node's own /livez, at the port that HTTP_ADDR names. The check must not depend on other nodes: a swarm kills
# an unhealthy task, and lists only healthy ones in DNS.
HEALTHCHECK --interval=5s --timeout=3s --start-period=10s --retries=2 CMD ["unum", "health", "--live"]
ENTRYPOINT ["unum"]
