//! Columns as mqadmin prints them: each padded to its width, blanks between.
//!
//! A value wider than its column shifts the rest to the right and is never truncated, because scripts split these lines
//! on spaces.

#[derive(Debug, Clone, Copy)]
pub struct Column {
    title: &'static str,
    width: usize,
    right: bool,
    blanks: usize,
}

impl Column {
    /// Sets the number of spaces after this column, for cases where mqadmin does not use two.
    pub const fn then(self, blanks: usize) -> Column {
        Column { blanks, ..self }
    }
}

/// Returns a left-aligned column.
pub const fn left(title: &'static str, width: usize) -> Column {
    Column { title, width, right: false, blanks: 2 }
}

/// Returns a right-aligned column.
pub const fn right(title: &'static str, width: usize) -> Column {
    Column { title, width, right: true, blanks: 2 }
}

/// Renders the header and the rows.
pub fn render(columns: &[Column], rows: &[Vec<String>]) -> String {
    let titles = columns.iter().map(|column| column.title.to_owned()).collect();
    rows_of(columns, &[titles]) + &rows_of(columns, rows)
}

/// Renders rows without a header.
pub fn rows_of(columns: &[Column], rows: &[Vec<String>]) -> String {
    let mut text = String::new();
    for row in rows {
        assert_eq!(row.len(), columns.len(), "a row has a cell for every column");
        let mut line = String::new();
        for (column, cell) in columns.iter().zip(row) {
            let width = column.width;
            match column.right {
                true => line.push_str(&format!("{cell:>width$}")),
                false => line.push_str(&format!("{cell:<width$}")),
            }
            line.push_str(&" ".repeat(column.blanks));
        }
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_keep_their_width_and_cells_are_never_cut() {
        let columns = [left("#Name", 8), right("#TPS", 6).then(1), left("#Last", 0)];
        let row = |cells: [&str; 3]| cells.map(str::to_owned).to_vec();
        let rows = [row(["a", "1.00", "x"]), row(["a-long-name", "2.00", ""])];
        assert_eq!(
            render(&columns, &rows),
            "#Name       #TPS #Last\na           1.00 x\na-long-name    2.00\n"
        );
    }
}
