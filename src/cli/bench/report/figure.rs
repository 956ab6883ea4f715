//! Renders all charts, stacked vertically, as one SVG image for embedding in the page or for a standalone file.
//!
//! The standalone image has the same charts as the embedded one, plus its own style and captions.

use super::chart::{LEFT, RIGHT, over_time};
use super::style::STYLE;
use super::svg::{Anchor, Svg, escape};
use super::{ReportData, histogram, side};

const WIDTH: f64 = 860.0;
/// Maximum length of a caption line.
const LINE_CHARACTERS_MAX: usize = 125;

/// Renders the SVG for embedding in the page, which supplies the style.
pub(super) fn within(report_data: &ReportData) -> String {
    let mut svg = Svg::default();
    let height = charts(&mut svg, report_data, 24.0);
    wrap(report_data, &svg.into_text(), height, "")
}

/// Renders a standalone SVG file.
pub(super) fn alone(report_data: &ReportData) -> String {
    let mut svg = Svg::default();
    svg.text("title", Anchor::Start, (LEFT, 32.0), &report_data.title);
    let mut bottom = charts(&mut svg, report_data, 64.0) + 8.0;
    svg.line("grid", (LEFT, bottom - 14.0), (RIGHT, bottom - 14.0));
    let pair = |(label, value): &(String, String)| format!("{label}: {value}");
    let machine = report_data.machine.iter().map(pair).collect::<Vec<_>>().join(", ");
    for text in report_data.settings.iter().map(pair).chain([machine]) {
        for line in lines(&text) {
            svg.text("tick", Anchor::Start, (LEFT, bottom + 4.0), &line);
            bottom += 15.0;
        }
    }
    let paper = r#"<rect class="paper" width="100%" height="100%"/>"#;
    wrap(
        report_data,
        &svg.into_text(),
        bottom + 8.0,
        &format!("<style>\n{STYLE}</style>\n{paper}\n"),
    )
}

fn charts(svg: &mut Svg, report_data: &ReportData, top: f64) -> f64 {
    let mut bottom = over_time(svg, report_data, top);
    if report_data.latency.is_some() {
        bottom = histogram::draw(svg, report_data, bottom + 22.0);
    }
    if report_data.beside.is_some() {
        bottom = side::draw(svg, report_data, bottom + 22.0);
    }
    bottom + 6.0
}

fn wrap(report_data: &ReportData, elements: &str, height: f64, before: &str) -> String {
    let title = escape(&report_data.title);
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH:.0} {height:.0}\" \
         role=\"img\">\n<title>{title}</title>\n{before}{elements}</svg>\n"
    )
}

/// Breaks the text into lines at spaces, if there are spaces early enough.
fn lines(text: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split(' ') {
        let current = lines.last().map_or(0, |line| line.chars().count());
        if current > 0 && current + 1 + word.chars().count() > LINE_CHARACTERS_MAX {
            lines.push("    ".to_owned() + word);
        } else if let Some(line) = lines.last_mut() {
            if current > 0 {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines
}
