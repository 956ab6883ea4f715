//! Admin calls for users, ACLs and the audit log.

use raftmq_protocol::body::{AclInfo, AclList, AuditLog, UserInfo, UserList};
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::{self, JsonBody};

use super::admin::Admin;
use super::error::ClientError;
use super::remote::{Answer, Ask};

impl Admin {
    /// Creates a user on a broker. Also succeeds if the user already exists with the same password.
    ///
    /// # Errors
    /// When the broker rejects the request or does not respond. The same applies to all calls below.
    pub async fn create_user(&self, address: &str, user: &UserInfo) -> Result<(), ClientError> {
        self.send_user(request::AUTH_CREATE_USER, address, user).await
    }

    /// Changes a user's password, type or status. Omitted fields keep their values.
    pub async fn update_user(&self, address: &str, user: &UserInfo) -> Result<(), ClientError> {
        self.send_user(request::AUTH_UPDATE_USER, address, user).await
    }

    async fn send_user(
        &self,
        code: i32,
        address: &str,
        user: &UserInfo,
    ) -> Result<(), ClientError> {
        let ask = Ask::new(code).with("username", &user.username).with_body(user.encode());
        self.broker(address, &ask).await.map(drop)
    }

    /// Deletes a user and its ACL.
    pub async fn delete_user(&self, address: &str, name: &str) -> Result<(), ClientError> {
        let ask = Ask::new(request::AUTH_DELETE_USER).with("username", name);
        self.broker(address, &ask).await.map(drop)
    }

    /// Returns a user, if it exists. The password is included only if the caller is a super user.
    pub async fn user(&self, address: &str, name: &str) -> Result<Option<UserInfo>, ClientError> {
        let ask = Ask::new(request::AUTH_GET_USER).with("username", name);
        decode_optional(&self.broker(address, &ask).await?)
    }

    /// Returns the users whose name contains `filter`.
    pub async fn users(&self, address: &str, filter: &str) -> Result<UserList, ClientError> {
        let ask = Ask::new(request::AUTH_LIST_USER).with("filter", filter);
        let list = |body: &[u8]| fastjson::decode(body, "list of users");
        self.broker(address, &ask).await?.decode(list)
    }

    /// Grants permissions to a user, replacing existing permissions on the same resources.
    pub async fn update_acl(&self, address: &str, acl: &AclInfo) -> Result<(), ClientError> {
        let ask = Ask::new(request::AUTH_UPDATE_ACL)
            .with("subject", &acl.subject)
            .with_body(acl.encode());
        self.broker(address, &ask).await.map(drop)
    }

    /// Revokes a user's permissions on one resource, or on all resources.
    pub async fn delete_acl(
        &self,
        address: &str,
        subject: &str,
        resource: Option<&str>,
    ) -> Result<(), ClientError> {
        let ask = Ask::new(request::AUTH_DELETE_ACL)
            .with("subject", subject)
            .with_some("resource", resource);
        self.broker(address, &ask).await.map(drop)
    }

    /// Returns a user's ACL, if any.
    pub async fn acl(&self, address: &str, subject: &str) -> Result<Option<AclInfo>, ClientError> {
        let ask = Ask::new(request::AUTH_GET_ACL).with("subject", subject);
        decode_optional(&self.broker(address, &ask).await?)
    }

    /// Returns the ACLs whose subject and resource contain the given substrings.
    pub async fn acls(
        &self,
        address: &str,
        subject: &str,
        resource: &str,
    ) -> Result<AclList, ClientError> {
        let ask = Ask::new(request::AUTH_LIST_ACL)
            .with("subjectFilter", subject)
            .with("resourceFilter", resource);
        let list = |body: &[u8]| fastjson::decode(body, "list of ACLs");
        self.broker(address, &ask).await?.decode(list)
    }

    /// Returns the audit log of a broker's group, starting at record number `from`.
    pub async fn audit_log(&self, address: &str, from: u64) -> Result<AuditLog, ClientError> {
        let ask = Ask::new(request::GET_AUDIT_LOG).with("from", from);
        self.broker(address, &ask).await?.decode(AuditLog::decode)
    }
}

/// Decodes the response body, if any. Brokers send an empty body when nothing was found.
fn decode_optional<B: JsonBody>(answer: &Answer) -> Result<Option<B>, ClientError> {
    if answer.body().is_empty() { Ok(None) } else { answer.decode(B::decode).map(Some) }
}
