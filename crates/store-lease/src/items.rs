//! Finds the items of a list while its JSON arrives. A whole list of 2,000 claims would take megabytes, and a list in
//! pages would take many requests.

/// The items are inside of the list's object and its only array.
const ITEM_DEPTH: usize = 2;
/// Twice the size of the largest object that an API server stores.
const ITEM_BYTES_MAX: usize = 3 << 20;

#[derive(Clone, Copy, Default)]
enum Text {
    #[default]
    Outside,
    Inside,
    AfterBackslash,
}

#[derive(Default)]
pub(super) struct Items {
    depth: usize,
    /// The bracket of the list's field that is being read. Its `metadata` may also contain objects.
    field: u8,
    text: Text,
    has_ended: bool,
    /// The list without what is inside of its fields' brackets.
    outline: Vec<u8>,
    item: Vec<u8>,
}

impl Items {
    /// Takes the next byte. Returns the JSON of the item that it ends. An item that is too long is cut.
    pub(super) fn push(&mut self, byte: u8) -> Option<Vec<u8>> {
        let was_in_item = self.is_in_item();
        match (self.text, byte) {
            (Text::AfterBackslash, _) | (Text::Outside, b'"') => self.text = Text::Inside,
            (Text::Inside, b'\\') => self.text = Text::AfterBackslash,
            (Text::Inside, b'"') => self.text = Text::Outside,
            (Text::Outside, b'{' | b'[') => {
                self.depth += 1;
                if self.depth == ITEM_DEPTH {
                    self.field = byte;
                }
            }
            (Text::Outside, b'}' | b']') => {
                self.depth = self.depth.saturating_sub(1);
                self.has_ended = self.depth == 0;
            }
            (Text::Outside | Text::Inside, _) => {}
        }
        if self.depth == 1 && self.outline.len() < ITEM_BYTES_MAX {
            self.outline.push(byte);
        }
        let is_in_item = self.is_in_item();
        if (was_in_item || is_in_item) && self.item.len() < ITEM_BYTES_MAX {
            self.item.push(byte);
        }
        (was_in_item && !is_in_item).then(|| std::mem::take(&mut self.item))
    }

    const fn is_in_item(&self) -> bool {
        self.depth > ITEM_DEPTH && self.field == b'['
    }

    /// Whether the JSON has reached its end, and is a list. Other JSON, as from a proxy, must not count as an empty one.
    pub(super) fn is_complete(&self) -> bool {
        self.has_ended && String::from_utf8_lossy(&self.outline).contains(r#""items""#)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_in_texts_do_not_count_and_a_cut_list_is_noticed() {
        let (first, second) = (r#"{"a":"}]\"{","b":[{"c":"\\"}]}"#, "{}");
        let list = format!(r#"{{"metadata":{{"continue":"[{{","more":{{}}}},"items":[{first}, {second}]}}"#);
        for length in [list.len() - 1, list.len()] {
            let mut items = Items::default();
            let found: Vec<_> = list.bytes().take(length).filter_map(|byte| items.push(byte)).collect();
            assert_eq!(found, [first.as_bytes(), second.as_bytes()]);
            assert_eq!(items.is_complete(), length == list.len());
        }
    }
}
