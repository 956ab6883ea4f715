//! Works around `rmqtt-codec`: rewrites legal packets that it rejects into their closest equivalents, and detects a
//! malformed CONNECT that it accepts.
//!
//! Invariant: rewriting never changes a length, and other malformed input is left for the library to reject.

use crate::codec::{BRIDGE, CONNECT, PUBLISH, Version};

const PUBREL: u8 = 0x62;
const DUP: u8 = 0x08;
const QOS: u8 = 0x06;
const CLEAN_START: u8 = 0x02;
const WILL: u8 = 0x04;
const PASSWORD: u8 = 0x40;
const USER_NAME: u8 = 0x80;

/// A cursor over the unparsed rest of a packet.
struct Fields<'a>(&'a mut [u8]);

impl<'a> Fields<'a> {
    fn take(&mut self, bytes: usize) -> Option<&'a mut [u8]> {
        self.0.split_off_mut(..bytes)
    }

    fn byte(&mut self) -> Option<&'a mut u8> {
        self.0.split_off_first_mut()
    }

    fn text(&mut self) -> Option<&'a mut [u8]> {
        let length = u16::from_be_bytes([*self.byte()?, *self.byte()?]);
        self.take(length.into())
    }

    fn properties(&mut self) -> Option<Fields<'a>> {
        let digits = self.take(self.0.iter().take(4).position(|byte| *byte < 0x80)? + 1)?;
        self.take(digits.iter().rfold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f)))
            .map(Fields)
    }

    /// Changes a Message Expiry Interval of zero to one second, in the properties of a message or will.
    fn raise_expiry(mut self) -> Option<()> {
        loop {
            // The identifiers are those of MQTT 5, 2.2.2.2.
            match *self.byte()? {
                0x01 => self.take(1)?,
                0x02 => break,
                0x03 | 0x08 | 0x09 => self.text()?,
                0x18 => self.take(4)?,
                0x23 => self.take(2)?,
                0x26 => self.text().and(self.text())?,
                _ => return None,
            };
        }
        if let [0, 0, 0, last @ 0] = self.take(4)? {
            *last = 1;
        }
        Some(())
    }
}

/// Returns the number of trailing bytes in a CONNECT after the fields that its flags announce; `None` if a field is
/// incomplete.
pub fn surplus_bytes(body: &mut [u8], version: Version) -> Option<usize> {
    let mut fields = Fields(body);
    fields.text()?;
    let flags = fields.take(4)?[1];
    let skip_properties = |fields: &mut Fields<'_>| match version {
        Version::Five => fields.properties().map(drop),
        Version::Three(_) => Some(()),
    };
    skip_properties(&mut fields)?;
    fields.text()?;
    if flags & WILL != 0 {
        skip_properties(&mut fields)?;
        fields.text().and(fields.text())?;
    }
    for _ in 0..(flags & (USER_NAME | PASSWORD)).count_ones() {
        fields.text()?;
    }
    Some(fields.0.len())
}

/// Rewrites a packet in place so that the codec library accepts it. `None` means only that parsing stopped early.
pub fn normalize(packet: &mut [u8], header_bytes: usize, version: Version) -> Option<()> {
    let mut fields = Fields(packet);
    let first = fields.take(header_bytes)?.first_mut()?;
    match version {
        Version::Three(_) if *first == CONNECT => {
            fields.text()?;
            *fields.byte()? &= !BRIDGE;
        }
        // Only MQTT 3.1 sets the DUP flag on a resent PUBREL.
        Version::Three(level) if level & !BRIDGE == 3 && *first == PUBREL | DUP => *first = PUBREL,
        Version::Five if *first == CONNECT => {
            fields.text()?;
            let [_level, flags, _, _] = fields.take(4)? else { return None };
            fields.properties()?;
            // A server-assigned client id has no session yet, so setting Clean Start changes nothing.
            if fields.text()?.is_empty() {
                *flags |= CLEAN_START;
            }
            if *flags & WILL != 0 {
                fields.properties()?.raise_expiry()?;
            }
        }
        Version::Five if *first & 0xf0 == PUBLISH => {
            fields.text()?;
            fields.take(if *first & QOS == 0 { 0 } else { 2 })?;
            fields.properties()?.raise_expiry()?;
        }
        _ => {}
    }
    Some(())
}
