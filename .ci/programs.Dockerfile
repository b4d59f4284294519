# Stages that `.ci/run` appends to the Dockerfile, to take its programs out of the image's build. So the checks run the
# program that we ship, and the libraries are optimised once for the image, the package, the trials, the counters and
# the fuzzer.

FROM build AS counted
RUN --mount=type=cache,id=unum-release,target=/src/.build,sharing=locked \
    --mount=type=cache,id=unum-packages,target=/var/cache/swiftpm,sharing=locked \
    deploy/build --product operations --cache-path /var/cache/swiftpm && \
    deploy/build --product unum-sim --cache-path /var/cache/swiftpm && \
    cp .build/release/operations .build/release/unum-sim /

FROM scratch AS programs
COPY --from=counted /image/usr/bin/unum /unum-sim /
COPY --from=counted /unum /operations /symbols/
COPY --from=counted /image /image

# The package manager replaces libFuzzer's `main` with an empty one, unless it instruments all libraries too. So we link
# again.
FROM build AS instrumented
RUN --mount=type=cache,id=unum-release,target=/src/.build,sharing=locked \
    --mount=type=cache,id=unum-packages,target=/var/cache/swiftpm,sharing=locked \
    UNUM_FUZZ=1 deploy/build --product fuzz --cache-path /var/cache/swiftpm && \
    swiftc -sanitize=fuzzer -static-stdlib -use-ld=lld -lstdc++ -Xlinker --gc-sections -o /fuzz \
      @.build/release/fuzz.product/Objects.LinkFileList

FROM scratch AS fuzzer
COPY --from=instrumented /fuzz /
