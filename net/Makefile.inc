# net/: event loop, HTTP
noinst_LTLIBRARIES += libnet.la
libnet_la_LIBADD = $(CURL_LIBS) $(MHD_LIBS) $(GNUTLS_LIBS)
libnet_la_SOURCES = \
	net/acceptor.c \
	net/address.c \
	net/byte_stream.c \
	net/byte_stream.h \
	net/duplex.h \
	net/duplex_client.c \
	net/duplex_server.c \
	net/fork.c \
	net/fork.h \
	net/http_client.c \
	net/http_connections.c \
	net/http_server.c \
	net/internode/body.c \
	net/internode/client.c \
	net/internode/frame.c \
	net/internode/internode.c \
	net/internode/internode.h \
	net/internode/internode_private.h \
	net/internode/peer_session.c \
	net/internode/post.c \
	net/internode/server.c \
	net/loop.c \
	net/net.h \
	net/net_private.h \
	net/tls.c \
	net/tls.h \
	net/tls_client.c \
	net/tls_client.h \
	net/token.c \
	net/transfer.h
# The S3 client is a library of its own, so that the extension does not depend on Expat.
noinst_LTLIBRARIES += libs3.la
libs3_la_CPPFLAGS = $(AM_CPPFLAGS) $(EXPAT_CFLAGS)
libs3_la_LIBADD = $(EXPAT_LIBS)
libs3_la_SOURCES = \
	net/s3/client.c \
	net/s3/errors.c \
	net/s3/objects.c \
	net/s3/request.c \
	net/s3/s3.h \
	net/s3/s3_private.h \
	net/s3/upload.c \
	net/s3/xml.c
EXTRA_DIST += \
	net/README.md \
	net/internode/README.md \
	net/s3/README.md
