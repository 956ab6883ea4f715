//! A broker's registration at the name server: its topics, and the version of their table.
//!
//! A compressed registration is decompressed into a bounded buffer. Registrations of every broker from version 3.0.11
//! on are read, whether or not the request's flag says that the body is compressed.

use std::collections::BTreeMap;
use std::io::{self, BufReader, ErrorKind, Read, Take, Write as _};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::ZlibEncoder;
use serde::{Deserialize, Serialize};

use crate::data_version::DataVersion;
use crate::fastjson::{self, BodyError, JsonBody};
use crate::lenient;
use crate::static_topic::RoutedMapping;
use crate::topic::{TopicConfig, TopicFilterType};

/// Maximum decompressed size of a registration. At about 200 bytes per topic, enough for half a million topics.
const INFLATED_BYTES_MAX: u64 = 128 << 20;
/// Maximum number of topics in a compressed registration. A name server keeps about 1 KiB for each.
const TOPICS_MAX: usize = 1_000_000;
/// Maximum size of one item in a compressed registration, such as a topic.
const PART_BYTES_MAX: usize = 1 << 20;

/// Response to `GET_ALL_TOPIC_CONFIG` (21), and the main part of a registration.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TopicConfigSerializeWrapper {
    /// Version of the table.
    #[serde(deserialize_with = "lenient::null_default")]
    pub data_version: DataVersion,
    /// Version of the static topics' table.
    #[serde(deserialize_with = "lenient::null_default")]
    pub mapping_data_version: DataVersion,
    /// Settings by topic name.
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic_config_table: BTreeMap<String, TopicConfig>,
    /// The [`Mapping`](crate::static_topic::Mapping) of each static topic, for tools.
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic_queue_mapping_detail_map: BTreeMap<String, serde_json::Value>,
    /// The [`RoutedMapping`] of each static topic, for name servers.
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic_queue_mapping_info_map: BTreeMap<String, serde_json::Value>,
}

impl JsonBody for TopicConfigSerializeWrapper {
    const WHAT: &'static str = "table of topics";
}

/// Body of request 18: topics to create or update.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TopicConfigList {
    /// The topics' settings. Attributes are given as deltas.
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic_config_list: Vec<TopicConfig>,
}

impl JsonBody for TopicConfigList {
    const WHAT: &'static str = "list of topics";
}

/// Body of `REGISTER_BROKER` (103).
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RegisterBrokerBody {
    /// Obsolete.
    #[serde(deserialize_with = "lenient::null_default")]
    pub filter_server_list: Vec<String>,
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic_config_serialize_wrapper: TopicConfigSerializeWrapper,
}

impl JsonBody for RegisterBrokerBody {
    const WHAT: &'static str = "registration of a broker";
}

impl RegisterBrokerBody {
    /// Reads a registration, plain or compressed. Some Java brokers compress without setting the
    /// flag, so the flag only decides which form is tried first.
    ///
    /// # Errors
    /// When the body is neither a plain nor a compressed registration.
    pub fn decode_any(body: &[u8], compressed: bool) -> Result<Self, BodyError> {
        if compressed {
            return Self::decode_compressed(body);
        }
        Self::decode(body).or_else(|plain| Self::decode_compressed(body).map_err(|_| plain))
    }

    /// Compresses a long list of topics, which would not fit into a frame as JSON. Leaves out the topics' flags and
    /// `order`.
    pub fn encode_compressed(&self) -> Bytes {
        let wrapper = &self.topic_config_serialize_wrapper;
        let mut out = Vec::new();
        put_sized(&mut out, &wrapper.data_version.encode());
        put_count(&mut out, wrapper.topic_config_table.len());
        for topic in wrapper.topic_config_table.values() {
            let (read, write) = (topic.read_queue_nums, topic.write_queue_nums);
            let kind = topic.topic_filter_type.as_str();
            let mut text = format!("{} {read} {write} {} {kind}", topic.topic_name, topic.perm);
            if !topic.attributes.is_empty() {
                text.push(' ');
                text.push_str(&serde_json::json!(topic.attributes).to_string());
            }
            put_sized(&mut out, text.as_bytes());
        }
        put_sized(&mut out, serde_json::json!(self.filter_server_list).to_string().as_bytes());
        put_count(&mut out, wrapper.topic_queue_mapping_info_map.len());
        for mapping in wrapper.topic_queue_mapping_info_map.values() {
            put_sized(&mut out, mapping.to_string().as_bytes());
        }
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
        let written = encoder.write_all(&out).and_then(|()| encoder.finish());
        written.expect("memory takes all that is written").into()
    }

    fn decode_compressed(body: &[u8]) -> Result<Self, BodyError> {
        let mut rest =
            BufReader::new(flate2::read::ZlibDecoder::new(body)).take(INFLATED_BYTES_MAX);
        let mut wrapper = TopicConfigSerializeWrapper {
            data_version: DataVersion::decode(&sized(&mut rest)?)?,
            ..TopicConfigSerializeWrapper::default()
        };
        let topics = count(&mut rest)?;
        if topics > TOPICS_MAX {
            return Err(BodyError::Compressed(format!("more than {TOPICS_MAX} topics")));
        }
        for _ in 0..topics {
            let text = sized(&mut rest)?;
            let topic =
                std::str::from_utf8(&text).ok().and_then(topic_from_text).ok_or_else(|| {
                    BodyError::Compressed(
                        "a topic is not `name read write perm filterType`".to_owned(),
                    )
                })?;
            wrapper.topic_config_table.insert(topic.topic_name.clone(), topic);
        }
        let filter_server_list: Option<Vec<String>> =
            fastjson::decode(&sized(&mut rest)?, "list of filter servers")?;
        // Registrations from brokers older than 5.0 end here.
        for _ in 0..count(&mut rest).unwrap_or(0).min(topics) {
            let text = sized(&mut rest)?;
            let mapping: RoutedMapping = fastjson::decode(&text, "mapping of a static topic")?;
            wrapper
                .topic_queue_mapping_info_map
                .insert(mapping.topic.clone(), serde_json::json!(mapping));
        }
        // Read to the end of the stream, so that the trailing zlib checksum is verified.
        io::copy(&mut rest, &mut io::sink())
            .map_err(|error| BodyError::Compressed(error.to_string()))?;
        Ok(Self {
            filter_server_list: filter_server_list.unwrap_or_default(),
            topic_config_serialize_wrapper: wrapper,
        })
    }
}

fn put_count(out: &mut Vec<u8>, count: usize) {
    let count = i32::try_from(count).expect("a list of topics is counted in 31 bits");
    out.extend_from_slice(&count.to_be_bytes());
}

fn put_sized(out: &mut Vec<u8>, bytes: &[u8]) {
    put_count(out, bytes.len());
    out.extend_from_slice(bytes);
}

fn fill(rest: &mut Take<impl Read>, part: &mut [u8]) -> Result<(), BodyError> {
    rest.read_exact(part).map_err(|error| match (rest.limit(), error.kind()) {
        (0, _) => BodyError::Compressed(format!("larger than {INFLATED_BYTES_MAX} bytes")),
        (_, ErrorKind::UnexpectedEof) => BodyError::Compressed("it ends too early".to_owned()),
        _ => BodyError::Compressed(error.to_string()),
    })
}

fn count(rest: &mut Take<impl Read>) -> Result<usize, BodyError> {
    let mut bytes = [0; 4];
    fill(rest, &mut bytes)?;
    Ok(u32::from_be_bytes(bytes) as usize)
}

fn sized(rest: &mut Take<impl Read>) -> Result<Vec<u8>, BodyError> {
    let bytes = count(rest)?;
    if bytes > PART_BYTES_MAX {
        return Err(BodyError::Compressed(format!("a part is larger than {PART_BYTES_MAX} bytes")));
    }
    let mut part = vec![0; bytes];
    fill(rest, &mut part)?;
    Ok(part)
}

/// Parses `name read write perm filterType attributesJson`. The last part is optional.
fn topic_from_text(text: &str) -> Option<TopicConfig> {
    let mut words = text.splitn(6, ' ');
    Some(TopicConfig {
        topic_name: words.next().filter(|name| !name.is_empty())?.to_owned(),
        read_queue_nums: words.next()?.parse().ok()?,
        write_queue_nums: words.next()?.parse().ok()?,
        perm: words.next()?.parse().ok()?,
        topic_filter_type: TopicFilterType::from_name(words.next()?).unwrap_or_default(),
        attributes: words
            .next()
            .and_then(|json| serde_json::from_str(json).ok())
            .unwrap_or_default(),
        ..TopicConfig::default()
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn deflate(parts: &[&[u8]]) -> Vec<u8> {
        let mut encoder =
            flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::default());
        parts.iter().for_each(|part| encoder.write_all(part).unwrap());
        encoder.finish().unwrap()
    }

    fn with_length(text: &str) -> Vec<u8> {
        let mut out = i32::try_from(text.len()).unwrap().to_be_bytes().to_vec();
        out.extend_from_slice(text.as_bytes());
        out
    }

    #[test]
    fn an_uncompressed_broker_registration_round_trips() {
        let mut body = RegisterBrokerBody::default();
        let table = &mut body.topic_config_serialize_wrapper.topic_config_table;
        table.insert("T".into(), TopicConfig::new("T", 8, 6));
        let text = body.encode();
        assert!(text.starts_with(
            br#"{"filterServerList":[],"topicConfigSerializeWrapper":{"dataVersion":{"counter":0"#
        ));
        assert_eq!(RegisterBrokerBody::decode_any(&text, false).unwrap(), body);
    }

    #[test]
    fn a_compressed_broker_registration_decodes_even_without_the_compressed_flag() {
        let body = deflate(&[
            &with_length(r#"{"counter":3,"stateVersion":0,"timestamp":5}"#),
            &2i32.to_be_bytes(),
            &with_length("T 8 4 6 SINGLE_TAG"),
            &with_length(r#"U 1 1 7 MULTI_TAG {"message.type":"NORMAL"}"#),
            &with_length("[]"),
            &0i32.to_be_bytes(),
        ]);
        for flag in [true, false] {
            let read = RegisterBrokerBody::decode_any(&body, flag).unwrap();
            let wrapper = read.topic_config_serialize_wrapper;
            assert_eq!(wrapper.data_version.counter, 3);
            assert_eq!(wrapper.topic_config_table["T"].write_queue_nums, 4);
            assert_eq!(wrapper.topic_config_table["U"].attributes["message.type"], "NORMAL");
        }
    }

    #[test]
    fn a_large_broker_registration_round_trips_compressed() {
        let mut body = RegisterBrokerBody::default();
        let wrapper = &mut body.topic_config_serialize_wrapper;
        wrapper.data_version.counter = 7;
        for nth in 0..1_000 {
            let name = format!("T{nth}");
            let mut topic = TopicConfig::new(&name, nth, 6);
            if nth % 2 == 0 {
                topic.attributes.insert("message.type".into(), "NORMAL".into());
            }
            wrapper.topic_config_table.insert(name, topic);
        }
        let compressed = body.encode_compressed();
        assert!(compressed.len() < body.encode().len() / 10);
        assert_eq!(RegisterBrokerBody::decode_any(&compressed, true).unwrap(), body);
    }

    #[test]
    fn truncated_or_garbage_broker_registrations_are_rejected() {
        let body =
            deflate(&[&with_length("{}"), &2i32.to_be_bytes(), &with_length("T 8 4 6 SINGLE_TAG")]);
        assert!(RegisterBrokerBody::decode_any(&body, true).is_err());
        assert!(RegisterBrokerBody::decode_any(b"junk", true).is_err());
        assert!(RegisterBrokerBody::decode_any(b"junk", false).is_err());
    }
}
