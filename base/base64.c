/* Base64url with Nettle (base64.h). */
#include "base/base64.h"

#include <nettle/base64.h>

size_t base_base64_print(struct base_slice bytes, char *text)
{
    struct base64_encode_ctx ctx;
    base64url_encode_init(&ctx);
    const size_t len = base64_encode_update(&ctx, text, bytes.len, bytes.data);
    const size_t end = len + (base64_encode_final(&ctx, text + len) > 0); /* omits the padding */
    text[end] = 0;
    return end;
}

int base_base64_parse(struct base_slice text, struct base_buf *out)
{
    struct base64_decode_ctx ctx;
    uint8_t byte;
    base64url_decode_init(&ctx);

    /* Nettle would accept blanks and padding, which sort before the digits or are `=`. */
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.data[i];
        const int count = c < '-' || c == '=' ? -1 : base64_decode_single(&ctx, &byte, (char)c);
        BASE_TRY(count < 0 ? BASE_E_INVALID : base_buf_put(out, &byte, (size_t)count));
    }
    return ctx.bits < 6 && !(ctx.word & ((1u << ctx.bits) - 1)) ? BASE_OK : BASE_E_INVALID;
}
