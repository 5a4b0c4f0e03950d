//! TLS, by rustls.

use std::fmt::Display;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::error::require;
use crate::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject};
use crate::rustls::{self, ClientConfig, RootCertStore};
use crate::{Error, ErrorKind, Result};

/// The TLS settings: trusted CAs and an optional client certificate. It can wrap any rustls
/// configuration.
#[derive(Clone)]
pub struct Tls(pub Arc<ClientConfig>);

fn invalid(e: impl Display) -> Error {
    ErrorKind::Invalid.because(format!("TLS: {e}"))
}

fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().map_err(invalid)
}

impl Tls {
    /// Creates TLS settings from PEM data. If `authorities` is `None`, the system's CAs are
    /// trusted. `identity` is a client certificate chain and its private key.
    pub fn from_pem(authorities: Option<&[u8]>, identity: Option<(&[u8], &[u8])>) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(match authorities {
            Some(pem) => certificates(pem)?,
            None => rustls_native_certs::load_native_certs().certs,
        });
        require(!roots.is_empty(), "TLS: no CA certificates were found")?;
        #[allow(deprecated)] // ring has no post-quantum key exchange, and builds much faster
        let builder =
            ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
                .with_safe_default_protocol_versions()
                .map_err(invalid)?
                .with_root_certificates(roots);
        let Some((chain, key)) = identity else {
            return Ok(Self(builder.with_no_client_auth().into()));
        };
        let key = PrivateKeyDer::from_pem_slice(key).map_err(invalid)?;
        Ok(Self(builder.with_client_auth_cert(certificates(chain)?, key).map_err(invalid)?.into()))
    }

    pub(crate) async fn connect(
        &self,
        host: &str,
        socket: TcpStream,
    ) -> Result<TlsStream<TcpStream>> {
        let name = ServerName::try_from(host.to_owned()).map_err(invalid)?;
        TlsConnector::from(self.0.clone()).connect(name, socket).await.map_err(|e| {
            match e.get_ref().and_then(|inner| inner.downcast_ref()) {
                Some(rustls::Error::InvalidMessage(_)) => {
                    invalid("the server does not use TLS: try mq://")
                }
                _ => invalid(e),
            }
        })
    }
}
