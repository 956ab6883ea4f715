//! A throwaway test key, in the encrypted formats that OpenSSL 3.0 writes.

/// The password of all sample keys.
pub const PASSWORD: &str = "secret-word";
/// The key in the default format of `openssl pkcs8 -topk8`.
pub const BY_DEFAULT: &str = "\
-----BEGIN ENCRYPTED PRIVATE KEY-----
MIHsMFcGCSqGSIb3DQEFDTBKMCkGCSqGSIb3DQEFDDAcBAhrl2g5dU/59wICCAAw
DAYIKoZIhvcNAgkFADAdBglghkgBZQMEASoEEOJedirqFrGrTo4Ux3Lg9UEEgZBS
mXYHbRrsHozK7jAVTCExrOsCRJjXbryw0X6wjaKOfSxP6WjHvgLNry6R2OxGtcI/
SEVovavhuY2UDZfvvyn9PU1i9r+jne8icqd0A1xcRCgF5fsM502FEDtj9QCPyq9b
Fcx4DAQfqmlYhLhYEL5j5wpVwAPbsxyjquLskoggi0WXssgEn2xeC4S+bY2xQzw=
-----END ENCRYPTED PRIVATE KEY-----
";
/// The key encrypted with OpenSSL's `-scrypt`.
pub const SCRYPT: &str = "\
-----BEGIN ENCRYPTED PRIVATE KEY-----
MIHkME8GCSqGSIb3DQEFDTBCMCEGCSsGAQQB2kcECzAUBAgCKtM3CBRebgICQAAC
AQgCAQEwHQYJYIZIAWUDBAEqBBDm9Q/zRXDrREdqb4SV5Mn2BIGQuQkyHpifVur0
CpFeDoSddIkiw0Xp7+7bn6SZmJuW/ZmKBwXcuWW5qa1fCshzoyl/bRkvk+3p/oWI
BLXYzZLG6X/yGrDzVlWZ/o166zwPvW0cPJsnz/j9nwaGo6UL8+0R0x7/9YshFa+z
fqxNZfh+QqAE45tZJqqGuzTdF2y7uMV4Y+PSSXd2fjDNi0oybPD6
-----END ENCRYPTED PRIVATE KEY-----
";
/// The key encrypted with OpenSSL's `-v2 aes-128-cbc -v2prf hmacWithSHA512`.
pub const OTHER_SIZES: &str = "\
-----BEGIN ENCRYPTED PRIVATE KEY-----
MIHsMFcGCSqGSIb3DQEFDTBKMCkGCSqGSIb3DQEFDDAcBAieB96gMKRfBwICCAAw
DAYIKoZIhvcNAgsFADAdBglghkgBZQMEAQIEEJl8XzRPXNytjlhXO7DaT78EgZAK
U4TQCKLZr/w4rwpl3lZ9w+ViMk8nHETniDb+66daxz5KKDXjdhFWDTurhkiKQQUu
Am8cmIvOFkT9nwxUDD+b/EBrs0vUoFXano9rhxZi2Wx1MonrFFGuVZlHcKBHp16w
atVEHV+bv2lmzN/ZQiryL0iKhUXVSvu6LR2KFScDHyPBAbbJSevtN6Jtnp7Nv+I=
-----END ENCRYPTED PRIVATE KEY-----
";
/// The key encrypted with `-v2 des3 -v2prf hmacWithSHA1`. `openssl req` uses this cipher too.
pub const TRIPLE_DES: &str = "\
-----BEGIN ENCRYPTED PRIVATE KEY-----
MIHVMEAGCSqGSIb3DQEFDTAzMBsGCSqGSIb3DQEFDDAOBAgn18+TEAx5JQICCAAw
FAYIKoZIhvcNAwcECJjw3/0eB3LeBIGQLw6ZsYZ21Ou4xr6ht+lrcHIpaBGBsfDx
6gFCkAhDjdU0RPO1vyZ729COqalIgAxUuWr8XRh0TC5DI4I0NmCLzW69kPq/s9bU
wro8oQykjvFm2GSB9OjkJ+D5ZSZKM5J1T/PGmaMD/OZqgX+uBQFiSHkZQvruLIYP
ZQllGYTbHnbAr47ujU1DbUhrDyPhoHkn
-----END ENCRYPTED PRIVATE KEY-----
";
/// The key encrypted with `-v1 PBE-SHA1-3DES`, which Java 8 requires.
pub const PBES1: &str = "\
-----BEGIN ENCRYPTED PRIVATE KEY-----
MIGxMBwGCiqGSIb3DQEMAQMwDgQI/VHTFmzseMMCAggABIGQeQvVnPUVwRYOvTq8
9IIvj9tS1GKoHQfdOyKuMgyCAg7hl7lBHH3ERVzPX6NCv+6Q2dRa1wcz0KXLdsEI
6T7m0mjJYbD2UBQDG/loyw4rxL+rtX0KzqQhPxthfd+0iFXoOj3VCFFn0l5o2syS
gf6nenptRV4ZW+mAwnt92xGb/vw8/cyDGuveV03LYGJb0Qru
-----END ENCRYPTED PRIVATE KEY-----
";
/// The key as written by `openssl ec -aes256`.
pub const TRADITIONAL: &str = "\
-----BEGIN EC PRIVATE KEY-----
Proc-Type: 4,ENCRYPTED
DEK-Info: AES-256-CBC,C3C0788A4E5D2E4156268850FCB25429

dl3zqJEPzL4ZlkUNBMQfefNRiSKdwzT5lkVoIjgQ+1jJhzxnAh4JnK7vo9sJD8BT
Vp3sZs8JsR00uyeh0MHerRmv+7AMbJUsiAzwHO7dfXCEwjOWRtzkGaWX1cs0/k8T
U4F2MIuNSXpE0vr01kuwgtFQBODJeQaMgJAJFG3/JaI=
-----END EC PRIVATE KEY-----
";
