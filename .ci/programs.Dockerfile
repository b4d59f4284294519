# Stages that `.ci/run` appends to the Dockerfile, to take its programs out of the image's build. So the checks run the program
# that we ship, and one release build serves them and the image.

FROM build AS counted
RUN --mount=type=cache,id=unum-release,target=/src/.build,sharing=locked \
    --mount=type=cache,id=unum-packages,target=/var/cache/swiftpm,sharing=locked \
    UNUM_COUNTERS=1 deploy/build --product operations --cache-path /var/cache/swiftpm && \
    cp .build/release/operations /operations

FROM scratch
COPY --from=counted /unum /operations /
