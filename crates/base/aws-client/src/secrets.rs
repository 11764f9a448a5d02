//! Reads secrets from Secrets Manager and Parameter Store.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use hookgate_config::secret::SecretService;
use http::Request;
use http::header::CONTENT_TYPE;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::endpoint::Service;
use crate::reader::{ReadError, ReadSession, SensitiveResponse};

/// The maximum number of concurrent requests.
const MAX_CONCURRENT_READS: usize = 8;

/// The maximum number of names in one `GetParameters` request. Batching matters because an account is limited to 40
/// requests per second by default.
const MAX_BATCH_SIZE: usize = 10;

/// Identifies a secret by its service and its name or ARN.
pub type SecretId<'a> = (SecretService, &'a str);

/// The value of a secret, or the reason why it could not be read.
pub type SecretText = Result<Zeroizing<String>, ReadError>;

/// Reads the secrets. The returned map has an entry for every element of `names`.
pub async fn read<'a>(
    round: &ReadSession<'_>,
    names: BTreeSet<SecretId<'a>>,
) -> BTreeMap<SecretId<'a>, SecretText> {
    // ARNs and names with a version are not batched, because the response lists them under a different name. An ARN may
    // also be in another region.
    let is_batched =
        |(keeper, name): &SecretId| *keeper == SecretService::Ssm && !name.contains(':');
    let (batched, single): (Vec<_>, Vec<_>) = names.into_iter().partition(is_batched);
    let requests = stream::iter(batched.chunks(MAX_BATCH_SIZE).chain(single.chunks(1)));
    let responses = requests.map(|names| async move {
        let texts = match names {
            [(SecretService::SecretsManager, name)] => vec![read_secret(round, name).await],
            [(SecretService::Ssm, name)] => vec![read_parameter(round, name).await],
            batch => read_parameters(round, batch).await,
        };
        stream::iter(names.iter().copied().zip(texts))
    });
    responses
        .buffer_unordered(MAX_CONCURRENT_READS)
        .flatten()
        .collect()
        .await
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GetSecretValueOutput {
    secret_string: Option<String>,
}

async fn read_secret(round: &ReadSession<'_>, name: &str) -> SecretText {
    let amz_target = "secretsmanager.GetSecretValue";
    let body = json!({ "SecretId": name });
    let secret: GetSecretValueOutput =
        call(round, Service::SecretsManager, name, amz_target, &body).await?;
    secret.secret_string.map(Zeroizing::new).ok_or_else(|| {
        let message = "the secret is binary\nhint: store it as text with `--secret-string`; in the gateway, \
                    `key_forms` can decode hex or base64";
        ReadError::Unusable(message.into())
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GetParametersOutput {
    parameters: Vec<Parameter>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GetParameterOutput {
    parameter: Parameter,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Parameter {
    name: String,
    value: String,
}

async fn read_parameter(round: &ReadSession<'_>, name: &str) -> SecretText {
    let body = json!({ "Name": name, "WithDecryption": true });
    let output: GetParameterOutput =
        call(round, Service::Ssm, name, "AmazonSSM.GetParameter", &body).await?;
    Ok(output.parameter.value.into())
}

async fn read_parameters(round: &ReadSession<'_>, batch: &[SecretId<'_>]) -> Vec<SecretText> {
    let names: Vec<_> = batch.iter().map(|(_, name)| *name).collect();
    let body = json!({ "Names": names, "WithDecryption": true });
    let found_parameters = match call(
        round,
        Service::Ssm,
        names[0],
        "AmazonSSM.GetParameters",
        &body,
    )
    .await
    {
        Ok(GetParametersOutput { parameters }) => parameters,
        Err(error) if error.is_transient() => return vec![Err(error); names.len()],
        // One forbidden or malformed name fails the whole batch, so fall back to requesting each name separately.
        Err(_) => Vec::new(),
    };
    let found_parameters = found_parameters
        .into_iter()
        .map(|one| (one.name, one.value.into()));
    let mut found_parameters: BTreeMap<_, _> = found_parameters.collect();
    let mut texts = Vec::new();
    for name in names {
        texts.push(match found_parameters.remove(name) {
            Some(text) => Ok(text),
            None => read_parameter(round, name).await,
        });
    }
    texts
}

/// Calls the operation `target`. If `name` is an ARN, the request goes to the region in the ARN.
async fn call<T: DeserializeOwned>(
    round: &ReadSession<'_>,
    service: Service,
    name: &str,
    target: &str,
    body: &Value,
) -> Result<T, ReadError> {
    let arn = name.strip_prefix("arn:");
    let region = round.region(arn.and_then(|arn| arn.split(':').nth(2)))?;
    let endpoint = match round.endpoint(service) {
        Some(endpoint) => endpoint,
        None => format!("https://{}", round.host(service, region)?),
    };
    let request = Request::post(endpoint + "/")
        .header(CONTENT_TYPE, "application/x-amz-json-1.1")
        .header("x-amz-target", target)
        .body(body.to_string());
    let parse_response = |response| parse_output(&response);
    round
        .send_request(service, region, request, parse_response)
        .await
}

fn parse_output<T: DeserializeOwned>(response: &SensitiveResponse) -> Result<T, ReadError> {
    let status = response.status();
    if status.is_success() {
        // Discard the parser's error, because it could quote the secret.
        let format_error = |_| {
            ReadError::from_response(
                status,
                None,
                Some("the response does not have the format of this AWS service"),
            )
        };
        return serde_json::from_slice(response.body()).map_err(format_error);
    }
    let output: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    let code = output["__type"].as_str();
    let message = output["message"].as_str().or(output["Message"].as_str());
    let unusable_error = |description: &str| ReadError::Unusable(description.into());
    Err(match code.and_then(|code| code.rsplit('#').next()) {
        Some("ResourceNotFoundException" | "ParameterNotFound" | "ParameterVersionNotFound") => {
            unusable_error(
                "there is no such secret, or it has no value yet\nhint: check the region, the account and \
                 the name, which is case-sensitive",
            )
        }
        Some("InvalidRequestException") if message.is_some_and(|text| text.contains("delet")) => {
            unusable_error(
                "the secret is marked for deletion\nhint: restore it with `aws secretsmanager restore-secret`",
            )
        }
        Some("ValidationException" | "InvalidParameterException") => unusable_error(
            "the secret's name is invalid\nhint: use the name as AWS shows it, or the full ARN",
        ),
        code => ReadError::from_response(status, code, message),
    })
}
