//! Rows that fit the terminal. In a pipe nothing is cut.

use raftmq_base::output;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

const NAME_COLUMNS_MIN: usize = 8;

/// The terminal's width, if standard output is one.
pub fn columns() -> Option<usize> {
    rustix::termios::tcgetwinsize(std::io::stdout())
        .ok()
        .map(|it| it.ws_col.into())
        .filter(|it| *it > 0)
}

/// Escapes a text and pads it to `width`. With `cuts`, a longer one ends in an ellipsis.
pub fn cell(text: &str, width: usize, cuts: bool) -> String {
    let mut text = output::escaped(&text.replace(['\n', '\r', '\t'], " "));
    if cuts && text.width() > width {
        let mut used = 0;
        let fits = |it: &char| {
            used += it.width().unwrap_or(0);
            used < width
        };
        text = text.chars().take_while(fits).chain(['…']).collect();
    }
    let padding = " ".repeat(width.saturating_sub(text.width()));
    text + &padding
}

/// Renders rows of a name and numbers. The first row is the heading.
pub fn render(rows: &[Vec<String>], columns: Option<usize>) -> String {
    let widest = |at: usize| rows.iter().map(|row| row[at].width()).max().unwrap_or(0);
    let widths = Vec::from_iter((1..rows[0].len()).map(|at| widest(at) + 2));
    let room = columns
        .map_or(usize::MAX, |it| it.saturating_sub(widths.iter().sum()).max(NAME_COLUMNS_MIN));
    let name_width = widest(0).min(room);
    let line = |row: &Vec<String>| {
        let numbers = row[1..].iter().zip(&widths).map(|(it, width)| format!("{it:>width$}"));
        cell(&row[0], name_width, columns.is_some()) + &String::from_iter(numbers) + "\n"
    };
    rows.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_terminal_cuts_names_and_it_counts_wide_characters_twice() {
        let rows =
            [["NAME", "LAG"], ["订单订单订单", "7"]].map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(render(&rows, Some(13)), "NAME      LAG\n订单订…     7\n");
        assert!(render(&rows, None).ends_with("订单订单订单    7\n"));
        assert_eq!(cell("a\n\x1b[2J", 0, false), r"a \u001b[2J");
    }
}
