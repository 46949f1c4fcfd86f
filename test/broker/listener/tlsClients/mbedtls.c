// A device with mbedTLS. Arguments: port, host name, CA, certificate, key, cipher suite, minor version (3 = TLS 1.2).
// "" leaves one out. It sends its input and prints the response.
#include <mbedtls/ctr_drbg.h>
#include <mbedtls/entropy.h>
#include <mbedtls/net_sockets.h>
#include <mbedtls/ssl.h>
#include <stdio.h>
#include <stdlib.h>

static mbedtls_net_context net;
static mbedtls_entropy_context entropy;
static mbedtls_ctr_drbg_context drbg;
static mbedtls_ssl_context ssl;
static mbedtls_ssl_config config;
static mbedtls_x509_crt ca, certificate;
static mbedtls_pk_context key;
static unsigned char bytes[16384];

static int check(int result) {
  if (result >= 0) return result;
  fprintf(stderr, "mbedTLS error -0x%04x\n", -result);
  exit(1);
}

int main(int count, char **arguments) {
  if (count != 8) return 2;
  int suites[] = {mbedtls_ssl_get_ciphersuite_id(arguments[6]), 0};
  mbedtls_entropy_init(&entropy);
  mbedtls_ctr_drbg_init(&drbg);
  check(mbedtls_ctr_drbg_seed(&drbg, mbedtls_entropy_func, &entropy, NULL, 0));
  check(mbedtls_ssl_config_defaults(&config, MBEDTLS_SSL_IS_CLIENT, MBEDTLS_SSL_TRANSPORT_STREAM, 0));
  mbedtls_ssl_conf_rng(&config, mbedtls_ctr_drbg_random, &drbg);
  mbedtls_ssl_conf_max_frag_len(&config, MBEDTLS_SSL_MAX_FRAG_LEN_1024);
  check(mbedtls_x509_crt_parse_file(&ca, arguments[3]));
  mbedtls_ssl_conf_ca_chain(&config, &ca, NULL);
  if (*arguments[4]) {
    check(mbedtls_x509_crt_parse_file(&certificate, arguments[4]));
    check(mbedtls_pk_parse_keyfile(&key, arguments[5], NULL));
    check(mbedtls_ssl_conf_own_cert(&config, &certificate, &key));
  }
  if (suites[0] != 0) mbedtls_ssl_conf_ciphersuites(&config, suites);
  mbedtls_ssl_conf_min_version(&config, 3, atoi(arguments[7]));
  mbedtls_ssl_conf_max_version(&config, 3, atoi(arguments[7]));
  check(mbedtls_ssl_setup(&ssl, &config));
  check(mbedtls_ssl_set_hostname(&ssl, arguments[2]));
  check(mbedtls_net_connect(&net, "127.0.0.1", arguments[1], MBEDTLS_NET_PROTO_TCP));
  mbedtls_ssl_set_bio(&ssl, &net, mbedtls_net_send, mbedtls_net_recv, NULL);
  check(mbedtls_ssl_handshake(&ssl));
  for (int size; (size = fread(bytes, 1, 1024, stdin)) > 0;) check(mbedtls_ssl_write(&ssl, bytes, size));
  for (int size; (size = check(mbedtls_ssl_read(&ssl, bytes, sizeof bytes))) > 0; fflush(stdout)) {
    fwrite(bytes, 1, size, stdout);
  }
  return 0;
}
