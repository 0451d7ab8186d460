// With sslrootcert=system, Debian's OpenSSL looks in /usr/lib/ssl, which other systems do not have.
// The linker puts this function in the place of OpenSSL's. SSL_CERT_FILE still overrides it.
#include <unistd.h>

const char* __real_X509_get_default_cert_file(void);

const char* __wrap_X509_get_default_cert_file(void) {
  static const char* const bundles[] = {
      "/etc/ssl/certs/ca-certificates.crt",  // Debian, Ubuntu, Alpine, Arch
      "/etc/pki/tls/certs/ca-bundle.crt",    // Red Hat, Amazon Linux
      "/etc/ssl/ca-bundle.pem",              // SUSE
  };
  for (size_t i = 0; i < sizeof bundles / sizeof *bundles; ++i) {
    if (access(bundles[i], R_OK) == 0) {
      return bundles[i];
    }
  }
  return __real_X509_get_default_cert_file();
}
