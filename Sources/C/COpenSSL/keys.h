// Public keys and certificates. The functions that return a key return NULL for bad input; the caller frees the key.
#pragma once
#include <openssl/core_names.h>
#include <openssl/ecdsa.h>
#include <openssl/param_build.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>

// The subject's first common name as UTF-8, to be freed with CRYPTO_free. Returns its length, or a negative number.
static inline int skein_common_name(const X509 *certificate, unsigned char **text) {
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    return at < 0 ? -1 : ASN1_STRING_to_UTF8(text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
}

static inline EVP_PKEY *skein_public_key_from_pem(const char *text) {
    BIO *input = BIO_new_mem_buf(text, -1);
    // Without a passphrase, OpenSSL would ask for one on the terminal.
    EVP_PKEY *key = input ? PEM_read_bio_PUBKEY(input, NULL, NULL, (void *)"") : NULL;
    BIO_free(input);
    return key;
}

static inline EVP_PKEY *skein_public_key_from_fields(const char *type, OSSL_PARAM_BLD *fields) {
    EVP_PKEY *key = NULL;
    OSSL_PARAM *list = OSSL_PARAM_BLD_to_param(fields);
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    if (list && context && EVP_PKEY_fromdata_init(context) == 1) EVP_PKEY_fromdata(context, &key, EVP_PKEY_PUBLIC_KEY, list);
    EVP_PKEY_CTX_free(context);
    OSSL_PARAM_free(list);
    return key;
}

// Both numbers are big-endian.
static inline EVP_PKEY *skein_rsa_public_key(const uint8_t *modulus, long modulus_bytes, const uint8_t *exponent, long exponent_bytes) {
    BIGNUM *n = BN_bin2bn(modulus, (int)modulus_bytes, NULL), *e = BN_bin2bn(exponent, (int)exponent_bytes, NULL);
    OSSL_PARAM_BLD *fields = OSSL_PARAM_BLD_new();
    int is_valid = n && e && fields && OSSL_PARAM_BLD_push_BN(fields, OSSL_PKEY_PARAM_RSA_N, n) &&
                   OSSL_PARAM_BLD_push_BN(fields, OSSL_PKEY_PARAM_RSA_E, e);
    EVP_PKEY *key = is_valid ? skein_public_key_from_fields("RSA", fields) : NULL;
    OSSL_PARAM_BLD_free(fields);
    BN_free(n);
    BN_free(e);
    return key;
}

static inline EVP_PKEY *skein_ec_public_key(const char *curve, const uint8_t *point, long point_bytes) {
    OSSL_PARAM_BLD *fields = OSSL_PARAM_BLD_new();
    int is_valid = fields && OSSL_PARAM_BLD_push_utf8_string(fields, OSSL_PKEY_PARAM_GROUP_NAME, curve, 0) &&
                   OSSL_PARAM_BLD_push_octet_string(fields, OSSL_PKEY_PARAM_PUB_KEY, point, (size_t)point_bytes);
    EVP_PKEY *key = is_valid ? skein_public_key_from_fields("EC", fields) : NULL;
    OSSL_PARAM_BLD_free(fields);
    return key;
}

// Encodes the two halves of `signature` as DER, which is at most 9 bytes longer. Returns its length, or 0.
static inline long skein_ecdsa_signature_to_der(const uint8_t *signature, long bytes, uint8_t *der) {
    int half = (int)(bytes / 2), length = 0;
    BIGNUM *r = BN_bin2bn(signature, half, NULL), *s = BN_bin2bn(signature + half, half, NULL);
    ECDSA_SIG *pair = ECDSA_SIG_new();
    if (r && s && pair && ECDSA_SIG_set0(pair, r, s)) {
        r = s = NULL;
        length = i2d_ECDSA_SIG(pair, &der);
    }
    ECDSA_SIG_free(pair);
    BN_free(r);
    BN_free(s);
    return length > 0 ? length : 0;
}
