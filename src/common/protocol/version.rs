//! RocketMQ's names of releases.

const V4_0_0: i32 = 213;

/// The name of a release, from the number that clients and brokers send. Since 4.0 each minor release has ten patch
/// releases, and each patch release has a snapshot before it.
pub fn description(number: i32) -> String {
    const HIGHEST: i32 = 612;
    if !(V4_0_0 - 1..HIGHEST).contains(&number) {
        return format!("V{number}");
    }
    let release = (number - V4_0_0 + 1) / 2;
    let snapshot = if (number - V4_0_0) % 2 == 0 { "" } else { "_SNAPSHOT" };
    let (minor, patch) = (release / 10, release % 10);
    format!("V{}_{}_{patch}{snapshot}", 4 + minor / 10, minor % 10)
}

/// Returns the version number of a release name like `5.2.2`, or `None` if it is not a RocketMQ release from 4.0 on.
pub fn number(name: &str) -> Option<i32> {
    let mut parts = name.split('.').map(|part| part.parse::<i32>().ok().filter(|it| *it >= 0));
    let (major, minor, patch) = (parts.next()??, parts.next()??, parts.next()??);
    let is_release = (4..=5).contains(&major) && minor < 10 && patch < 10 && parts.next().is_none();
    is_release.then(|| V4_0_0 + 2 * (((major - 4) * 10 + minor) * 10 + patch))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_codes_map_to_rocketmq_release_names() {
        for (number, name) in [
            (213, "V4_0_0"),
            (232, "V4_1_0_SNAPSHOT"),
            (317, "V4_5_2"),
            (401, "V4_9_4"),
            (413, "V5_0_0"),
            (479, "V5_3_3"),
            (121, "V121"),
            (612, "V612"),
            (-1, "V-1"),
        ] {
            assert_eq!(description(number), name);
        }
    }

    #[test]
    fn a_release_name_parses_to_its_version_code() {
        for name in ["4.0.0", "4.9.4", "5.0.0", "5.2.2", "5.9.9"] {
            let described = description(number(name).unwrap());
            assert_eq!(described, format!("V{}", name.replace('.', "_")));
        }
        for name in ["", "5", "5.2", "1.0.8", "5.10.0", "5.-1.0", "5.2.2.1", "5.2.x"] {
            assert_eq!(number(name), None, "{name}");
        }
    }
}
