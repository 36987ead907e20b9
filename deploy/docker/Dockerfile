# syntax=docker/dockerfile:1
# Two images that do not run as root. Build them from the root of the repository:
#   docker build -f deploy/docker/Dockerfile -t weir .                        for SQL and Python functions
#   docker build -f deploy/docker/Dockerfile --target flink -t weir:flink .   also with Java and Flink's libraries

FROM node:26-bookworm-slim AS dashboard
WORKDIR /src/service/dashboard
COPY service/dashboard/package.json service/dashboard/package-lock.json service/dashboard/.npmrc ./
RUN npm ci
COPY proto/weir /src/proto/weir
COPY service/dashboard .
RUN npm run build

# All stages are bookworm: the binary needs the glibc that it was built with.
FROM rust:1.100.1-slim-bookworm AS build
# As rust-toolchain.toml says, without the components that only a check needs.
ENV RUSTUP_TOOLCHAIN=1.100.1
RUN apt-get update \
 && apt-get install -y --no-install-recommends build-essential ccache libclang-dev make \
    libsasl2-dev libssl-dev pkg-config rsync zlib1g-dev \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
COPY --from=dashboard /src/service/dashboard/dist /dashboard
ENV WEIR_DASHBOARD_DIST=/dashboard
# For `weir --version`: --build-arg WEIR_COMMIT=$(git rev-parse --short HEAD)
ARG WEIR_COMMIT=unknown
# The cache mount keeps compiled dependencies between builds on the same machine.
RUN --mount=type=cache,target=/cache,sharing=locked \
    --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    make build FEATURES=kerberos WEIR_CACHE=/cache \
 && strip bin/weir

FROM python:3.15-slim-bookworm AS system
# libstdc++6: RocksDB is C++. ca-certificates: S3, Kafka and all else over TLS.
# libsasl2-2, libssl3 and zlib1g: librdkafka. krb5-user and the SASL module: Kerberos logins to Kafka.
# Weir would prefer a python3 beside its binary to the one on the PATH.
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends ca-certificates libstdc++6 \
    krb5-user libsasl2-2 libsasl2-modules-gssapi-mit libssl3 python3.11 tini zlib1g \
 && rm -rf /var/lib/apt/lists/* /usr/local/bin/python /usr/local/bin/python3 \
 && groupadd --gid 10001 weir \
 && useradd --uid 10001 --gid 10001 --no-create-home --home-dir /var/lib/weir --shell /usr/sbin/nologin weir \
 && install -d -o 10001 -g 10001 -m 0750 /var/lib/weir
WORKDIR /var/lib/weir
EXPOSE 6122 6123 8081 9249
# tini reaps the orphans of user code. -s lets it do so where it is not PID 1.
ENTRYPOINT ["/usr/bin/tini", "-s", "--", "/usr/local/bin/weir"]
CMD ["--help"]

# The environment of Python functions. Its pip installs python.requirements.
FROM system AS python-packages
RUN apt-get update \
 && apt-get install -y --no-install-recommends binutils \
 && rm -rf /var/lib/apt/lists/*
COPY languages/python/requirements /src/requirements
ENV PIP_CONSTRAINT=/src/requirements/constraints.txt PIP_NO_CACHE_DIR=1
RUN python3.15 -m venv /opt/weir/python \
 && /opt/weir/python/bin/pip install -r /src/requirements/runtime.txt pandas
COPY languages/python /src/python
# The wheel is built around a placeholder, so that the image has the binary only once.
RUN WEIR_BIN=/bin/true /opt/weir/python/bin/pip install /src/python \
 && ln -sf /usr/local/bin/weir /opt/weir/python/bin/weir \
 && chmod -R a+rX /opt/weir

# The same on Debian's Python 3.11, for functions that it has pickled. It is also the newest that PyFlink 1.20 supports.
FROM python-packages AS pyflink-packages
RUN apt-get update \
 && apt-get install -y --no-install-recommends python3.11-venv \
 && rm -rf /var/lib/apt/lists/*
RUN python3.11 -m venv /opt/weir/python3.11 \
 && WEIR_BIN=/bin/true /opt/weir/python3.11/bin/pip install -r /src/requirements/pyflink.txt /src/python \
 && rm /opt/weir/python3.11/bin/weir \
 && chmod -R a+rX /opt/weir

# On some architectures, pip compiles dependencies of PyFlink, which needs a JDK and a C compiler.
FROM system AS flink-libraries
RUN apt-get update \
 && apt-get install -y --no-install-recommends build-essential python3-dev python3-venv \
 && rm -rf /var/lib/apt/lists/*
COPY --from=eclipse-temurin:25-jdk /opt/java/openjdk /opt/java/openjdk
ENV JAVA_HOME=/opt/java/openjdk WEIR_JAVA__LIBRARY_DIR=/opt/weir/flink
COPY --from=build /src/bin/weir /usr/local/bin/weir
# The arguments of `weir flink install`. For a smaller image, pass for example "1.20".
ARG FLINK_INSTALL=--python
# For example "postgres-cdc,iceberg". They add Flink 1.20.
ARG FLINK_CONNECTORS=
RUN weir flink install $FLINK_INSTALL \
 && if [ -n "$FLINK_CONNECTORS" ]; then weir flink install --connector "$FLINK_CONNECTORS"; fi \
 && chmod -R a+rX /opt/weir

FROM system AS flink
# libpython3.11: PyFlink's thread mode embeds the interpreter.
RUN apt-get update \
 && apt-get install -y --no-install-recommends libpython3.11 python3 \
 && rm -rf /var/lib/apt/lists/*
COPY --from=eclipse-temurin:25-jre /opt/java/openjdk /opt/java/openjdk
COPY --from=python-packages /opt/weir/python /opt/weir/python
COPY --from=pyflink-packages /opt/weir/python3.11 /opt/weir/python3.11
COPY --from=flink-libraries /opt/weir/flink /opt/weir/flink
COPY --from=build /src/bin/weir /usr/local/bin/weir
ENV WEIR_JAVA__LIBRARY_DIR=/opt/weir/flink PATH=/opt/weir/python/bin:/opt/weir/python3.11/bin:/opt/java/openjdk/bin:$PATH
USER 10001:10001

# The last stage is the default target.
FROM system AS base
COPY --from=python-packages /opt/weir/python /opt/weir/python
COPY --from=pyflink-packages /opt/weir/python3.11 /opt/weir/python3.11
COPY --from=build /src/bin/weir /usr/local/bin/weir
ENV PATH=/opt/weir/python/bin:/opt/weir/python3.11/bin:$PATH
# By number: Kubernetes checks runAsNonRoot without the image's passwd.
USER 10001:10001
