//! How a connection proves who this client is: certificates and a password, out of the files that the
//! address names.
//!
//! The files are read for each connection, so one that was renewed counts without a restart.

use coord_api::{Error, ErrorKind, Result, ServiceUrl, TlsFiles, check_identity};
use zookeeper_client::TlsOptions;

#[derive(Clone, Debug)]
pub(crate) struct ZkLogin {
    url: ServiceUrl,
    /// Whether the address names a user: what we create is then for that one alone.
    pub has_user: bool,
}

/// What the files say at one time.
pub(crate) struct LoginFiles {
    pub tls: Option<TlsOptions>,
    /// What `tls` was made of.
    pub files: Option<TlsFiles>,
    /// `USER:PASSWORD` of the digest scheme.
    pub digest: Option<String>,
}

impl ZkLogin {
    /// # Errors
    /// Files that cannot be used now, and those of a wrong address.
    pub fn new(url: &ServiceUrl) -> Result<ZkLogin> {
        let has_user = url.credentials()?.is_some();
        let login = ZkLogin { url: url.clone(), has_user };
        login.read()?;
        Ok(login)
    }

    /// # Errors
    /// `TlsFailed` and `Unauthenticated`, with the file's name.
    pub fn read(&self) -> Result<LoginFiles> {
        let refuse = |raw| Error::none(ErrorKind::TlsFailed).because(raw);
        let files = self.url.tls()?;
        let tls = match &files {
            None => None,
            Some(files) => {
                check_identity(files)?;
                let options = TlsOptions::new().with_pem_ca(&files.ca).map_err(refuse)?;
                Some(match &files.identity {
                    Some((certificate, key)) => {
                        options.with_pem_identity(certificate, key).map_err(refuse)?
                    }
                    None => options,
                })
            }
        };
        let digest = self.url.credentials()?.map(|c| format!("{}:{}", c.user, c.password));
        Ok(LoginFiles { tls, files, digest })
    }
}
