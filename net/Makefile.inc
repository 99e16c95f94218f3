# net/: event loop, HTTP
noinst_LTLIBRARIES += libnet.la
libnet_la_SOURCES = \
	net/acceptor.c \
	net/address.c \
	net/api_client.c \
	net/api_client.h \
	net/byte_stream.c \
	net/byte_stream.h \
	net/duplex.h \
	net/duplex_chunks.c \
	net/duplex_client.c \
	net/duplex_server.c \
	net/fork.c \
	net/fork.h \
	net/http_client.c \
	net/http_connections.c \
	net/http_server.c \
	net/local_user.c \
	net/local_user.h \
	net/lookup.c \
	net/lookup.h \
	net/loop.c \
	net/net.h \
	net/net_private.h \
	net/pending.c \
	net/pending.h \
	net/tls.c \
	net/tls.h \
	net/tls_client.c \
	net/tls_client.h \
	net/token.c \
	net/transfer.h \
	net/internode/body.c \
	net/internode/client.c \
	net/internode/frame.c \
	net/internode/internode.c \
	net/internode/internode.h \
	net/internode/internode_private.h \
	net/internode/peer_session.c \
	net/internode/post.c \
	net/internode/server.c
libnet_la_LIBADD = $(CURL_LIBS) $(MHD_LIBS) $(GNUTLS_LIBS)
EXTRA_DIST += \
	net/README.md \
	net/internode/README.md
