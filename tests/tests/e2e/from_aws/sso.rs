//! Tests credentials from a profile that uses IAM Identity Center (SSO).

use std::fs;

use hookgate_backends::proxy::{Fault, Plan};
use serde_json::json;

use super::account::Account;
use super::config;

const PROFILE: &str = "[profile work]\nsso_session = company\nsso_account_id = 1\nsso_role_name = reader\n\
    [sso-session company]\nsso_start_url = https://sso.test/start\nsso_region = us-east-1\n";

/// The file in which `aws sso login` saves the token. Its name is the SHA-1 digest of the session's name.
const TOKEN_FILE: &str = ".aws/sso/cache/71b21161ffa1e6516bcc072aaf5ef38cbe85b511.json";

#[tokio::test]
async fn a_profile_with_sso_provides_credentials_after_a_login() {
    let aws = Account::new().await;
    aws.upload(&config(&["env:SECRET"])).await;
    let home = aws.directory.path();
    fs::create_dir_all(home.join(".aws/sso/cache")).unwrap();
    fs::write(home.join(".aws/config"), PROFILE).unwrap();
    let check = async || {
        let mut command = aws.command("check");
        command
            .env_remove("AWS_ACCESS_KEY_ID")
            .env_remove("AWS_SECRET_ACCESS_KEY")
            .env("AWS_PROFILE", "work")
            .env("HOME", home);
        let output = command.output().await.unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code(), printed)
    };
    let (code, printed) = check().await;
    assert!(
        code == Some(78) && printed.contains("aws sso login"),
        "{printed}"
    );

    let token = json!({ "accessToken": "token", "expiresAt": "2100-01-01T00:00:00Z" });
    fs::write(home.join(TOKEN_FILE), token.to_string()).unwrap();
    let role = json!({ "roleCredentials": {
        "accessKeyId": aws.id,
        "secretAccessKey": "none",
        "sessionToken": "none",
        "expiration": 4_102_444_800_000_u64,
    } })
    .to_string();
    let response = format!(
        "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{role}",
        role.len()
    );
    aws.proxy
        .set_plan(Plan::script([Fault::Respond(response.into())]));
    let (code, printed) = check().await;
    assert_eq!(code, Some(0), "{printed}");
}
