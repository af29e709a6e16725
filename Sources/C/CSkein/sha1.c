// OpenSSL 3 deprecates these three functions for EVP. But EVP allocates, and fails if the machine's configuration offers no
// SHA-1, and applying a log entry must not fail on one replica. The digest only names scripts, and protects nothing.
#define OPENSSL_SUPPRESS_DEPRECATED

#include "CSkein.h"

#include <endian.h>
#include <openssl/sha.h>

void skein_sha1(const void *bytes, size_t count, uint32_t digest[5]) {
    SHA_CTX context;
    SHA1_Init(&context);
    SHA1_Update(&context, bytes, count);
    SHA1_Final((unsigned char *)digest, &context);
    for (int i = 0; i < 5; i++) digest[i] = be32toh(digest[i]);
}
