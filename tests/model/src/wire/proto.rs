//! Protocol Buffers without a schema: a message is a list of numbered fields.

/// An encoded message. A field that is missing or malformed reads as its default.
#[derive(Debug, Clone, Default)]
pub struct Proto(pub Vec<u8>);

enum Value<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl Proto {
    pub fn new() -> Proto {
        Proto::default()
    }

    /// A `Resource`.
    pub fn named(name: &str) -> Proto {
        Proto::new().with_text(2, name)
    }

    /// A `Duration` or a `Timestamp`.
    pub fn time(time_ms: i64) -> Proto {
        Proto::new().with_number(1, time_ms / 1_000).with_number(2, time_ms % 1_000 * 1_000_000)
    }

    pub fn with_number(mut self, field: u64, number: i64) -> Proto {
        self.put_varint(field << 3);
        self.put_varint(number.cast_unsigned());
        self
    }

    pub fn with_text(self, field: u64, text: &str) -> Proto {
        self.with(field, Proto(text.into()))
    }

    pub fn with(mut self, field: u64, message: Proto) -> Proto {
        self.put_varint(field << 3 | 2);
        self.put_varint(message.0.len() as u64);
        self.0.extend(message.0);
        self
    }

    fn put_varint(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.0.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.0.push(number as u8);
    }

    fn values(&self, field: u64) -> impl Iterator<Item = Value<'_>> {
        let mut rest = &self.0[..];
        let fields = std::iter::from_fn(move || {
            let key = take_varint(&mut rest)?;
            let length = match key & 7 {
                0 => return Some((key >> 3, Value::Number(take_varint(&mut rest)?))),
                1 => 8,
                2 => take_varint(&mut rest)? as usize,
                _ => 4,
            };
            Some((key >> 3, Value::Bytes(rest.split_off(..length)?)))
        });
        fields.filter_map(move |(number, value)| (number == field).then_some(value))
    }

    pub fn all(&self, field: u64) -> impl Iterator<Item = Proto> {
        self.values(field).filter_map(|value| match value {
            Value::Bytes(bytes) => Some(Proto(bytes.to_vec())),
            Value::Number(_) => None,
        })
    }

    pub fn get(&self, field: u64) -> Proto {
        self.all(field).last().unwrap_or_default()
    }

    pub fn text(&self, field: u64) -> String {
        String::from_utf8_lossy(&self.get(field).0).into_owned()
    }

    pub fn number(&self, field: u64) -> i64 {
        match self.values(field).last() {
            Some(Value::Number(number)) => number.cast_signed(),
            _ => 0,
        }
    }
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}
