# `make image` builds the same image without a container engine, using the settings in this file. To use an engine,
# run `make image` and then, in the build directory:
#   docker build -t ringlet -f ../packaging/container/Dockerfile packages/container
FROM scratch
ADD root.tar /
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
ENV LANG=C.UTF-8
# The entry point copies the cluster secret to this file, and nodetool reads it from there.
ENV RINGLET_SECRET_FILE=/var/lib/cassandra/ringlet/secret
VOLUME /var/lib/cassandra
EXPOSE 7000 9042
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["cassandra", "-f"]
