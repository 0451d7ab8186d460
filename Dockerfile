# PostgreSQL with the Fence extension: docker build --pull -t postgres-fence .
# BASE must be a Debian image that sets PG_MAJOR. Without --pull, its server can be an older
# minor release than the headers that apt installs.
ARG BASE=postgres:17-bookworm

FROM $BASE AS build
RUN apt-get update && apt-get install -y --no-install-recommends \
    g++ make libkrb5-dev "postgresql-server-dev-$PG_MAJOR"
COPY . /src
RUN make -s -C /src -j"$(nproc)" install-pg DESTDIR=/out \
    PG_CONFIG="/usr/lib/postgresql/$PG_MAJOR/bin/pg_config"

FROM $BASE
COPY --from=build /out/ /
