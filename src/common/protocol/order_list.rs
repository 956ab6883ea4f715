//! An ordered topic's fixed list of queues, such as `broker-a:8;broker-b:8`. A name server with `orderMessageEnable`
//! adds it to the route as `orderTopicConf`. Producers then choose from it, and ignore the route's permissions.

/// Returns each broker name with its number of queues. Skips malformed entries.
pub fn entries(list: &str) -> impl Iterator<Item = (&str, i32)> {
    list.split(';').filter_map(|entry| {
        let (name, count) = entry.split_once(':')?;
        Some((name, count.trim().parse().ok().filter(|it| *it >= 0)?))
    })
}

/// Sets or removes one broker's entry. The others keep their order, and a removed entry of a sorted list returns to its
/// place.
pub fn with_entry(list: &str, broker_name: &str, count: Option<i32>) -> String {
    let mut all = Vec::from_iter(entries(list));
    let known = all.iter().position(|(name, _)| *name == broker_name);
    let at =
        known.or_else(|| all.iter().position(|(name, _)| *name > broker_name)).unwrap_or(all.len());
    all.retain(|(name, _)| *name != broker_name);
    if let Some(count) = count {
        all.insert(at, (broker_name, count));
    }
    Vec::from_iter(all.iter().map(|(name, count)| format!("{name}:{count}"))).join(";")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changing_one_brokers_entry_keeps_the_order_of_the_list() {
        assert_eq!(with_entry("", "b", Some(2)), "b:2");
        assert_eq!(with_entry("c:8;b:4;bb:1;", "b", Some(2)), "c:8;b:2;bb:1");
        assert_eq!(with_entry("a:8;b:4;c:1", "b", None), "a:8;c:1");
        assert_eq!(with_entry("a:8;c:1;d:x", "b", Some(4)), "a:8;b:4;c:1");
    }
}
