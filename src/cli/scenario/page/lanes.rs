//! Draws the timeline chart: one lane per machine with its leadership and fault intervals, and the rates below.

use super::svg::{Anchor, Svg};
use crate::run_record::{LEADS, STEP, Span};
use crate::{Action, RunRecord};

const WIDTH: f64 = 920.0;
const LEFT: f64 = 130.0;
const RIGHT: f64 = WIDTH - 20.0;
const LANE: f64 = 46.0;
const BAR: f64 = 18.0;
const SENDS_HEIGHT: f64 = 60.0;
const COLUMNS_MAX: usize = 400;
const LETTER_WIDTH: f64 = 7.0;
const TICKS_S: [u64; 11] = [1, 2, 5, 10, 30, 60, 120, 300, 600, 3_600, 10_800];
const TICKS_MAX: u64 = 12;

struct Picture<'a> {
    run_record: &'a RunRecord,
    svg: Svg,
    length_s: f64,
}

pub(super) fn draw(run_record: &RunRecord) -> String {
    let told = run_record.story.last().map(|(at, _)| *at).unwrap_or_default();
    let length_s = told.max(STEP * run_record.sends.len().max(1) as u32).as_secs_f64();
    let mut picture = Picture { run_record, svg: Svg::default(), length_s };
    let has_span = |label: &&str| run_record.spans.iter().any(|it| it.label == *label);
    let faults =
        Vec::from_iter(Action::OF_APPLICATION.map(Action::name).into_iter().filter(has_span));
    let [sends, deliveries] = &run_record.application;
    let rates = [
        (sends, ["application's sends", "failed"]),
        (deliveries, ["its deliveries", "repeated"]),
        (&run_record.sends, ["checked sends", "failed"]),
    ];
    let rates = Vec::from_iter(rates.into_iter().filter(|(steps, _)| !steps.is_empty()));
    let fault_top =
        |row: usize| LANE * (run_record.members + 1) as f64 + (BAR + 4.0) * row as f64 + 4.0;
    let rate_bottom =
        |rows: usize| fault_top(faults.len()) + (SENDS_HEIGHT + 2.0 * BAR) * rows as f64 - BAR;
    let bottom = rate_bottom(rates.len());
    picture.axis(bottom);
    (0..=run_record.members).for_each(|machine| picture.lane(machine));
    (0..).zip(&faults).for_each(|(row, label)| picture.application_fault(label, fault_top(row)));
    (1..)
        .zip(rates)
        .for_each(|(rows, (steps, names))| picture.rate(steps, names, rate_bottom(rows)));
    let (height, content) = (bottom + 2.0 * BAR + 6.0, picture.svg.into_text());
    let label = "Leaders, faults and sends over time";
    format!(
        r#"<svg viewBox="0 0 {WIDTH} {height}" role="img" aria-label="{label}">{content}</svg>"#
    )
}

impl Picture<'_> {
    fn x(&self, at_s: f64) -> f64 {
        LEFT + (RIGHT - LEFT) * (at_s / self.length_s).min(1.0)
    }

    fn axis(&mut self, bottom: f64) {
        let length_s = self.length_s as u64;
        let step_s = TICKS_S.into_iter().find(|it| length_s / it <= TICKS_MAX).unwrap_or(length_s);
        for at_s in (0..=length_s).step_by(step_s as usize) {
            let x = self.x(at_s as f64);
            self.svg.line("grid", (x, 0.0), (x, bottom));
            self.svg.text("tick", Anchor::Middle, (x, bottom + 2.0 * BAR), &format!("{at_s} s"));
        }
    }

    fn lane(&mut self, machine: usize) {
        let (run_record, top) = (self.run_record, LANE * machine as f64);
        let name = run_record.name_of(machine);
        self.svg.text("", Anchor::End, (LEFT - 8.0, top + LANE / 2.0 + 4.0), &name);
        self.svg.line("base", (LEFT, top + LANE), (RIGHT, top + LANE));
        // A fault's label may extend past its bar, up to the next fault.
        let mut free_to = WIDTH;
        for Span { label, from, until, .. } in
            run_record.spans.iter().rev().filter(|it| it.machine == machine)
        {
            let (from_s, until_s) =
                (from.as_secs_f64(), until.map_or(self.length_s, |it| it.as_secs_f64()));
            let (left, right) = (self.x(from_s), self.x(until_s).max(self.x(from_s) + 2.0));
            let (class, ink, y) = if *label == LEADS {
                ("bar", "inside", top + 4.0)
            } else {
                ("band", "", top + 6.0 + BAR)
            };
            let title = format!("{name}: {label}, from {from_s:.3} s to {until_s:.3} s");
            self.svg.rect(class, (left, y), (right, y + BAR), Some(&title));
            let end = if *label == LEADS { right } else { std::mem::replace(&mut free_to, left) };
            if end - left > LETTER_WIDTH * label.len() as f64 + 4.0 {
                self.svg.text(ink, Anchor::Start, (left + 4.0, y + BAR - 5.0), label);
            }
        }
    }

    fn application_fault(&mut self, label: &str, top: f64) {
        self.svg.text("", Anchor::End, (LEFT - 8.0, top + BAR - 5.0), label);
        for Span { from, until, .. } in self.run_record.spans.iter().filter(|it| it.label == label)
        {
            let [left, right] = [*from, until.unwrap_or(*from)].map(|it| self.x(it.as_secs_f64()));
            let title = format!("application: {label}, at {:.3} s", from.as_secs_f64());
            self.svg.rect("band", (left, top), (right.max(left + 5.0), top + BAR), Some(&title));
        }
    }

    /// Draws the first count of each step as a bar above the axis, and marks the second below it.
    fn rate(&mut self, counts: &[[u32; 2]], [above_name, below_name]: [&str; 2], bottom: f64) {
        let steps = counts.len().div_ceil(COLUMNS_MAX).max(1);
        let sums =
            |column: &[[u32; 2]]| [0, 1].map(|kind| column.iter().map(|it| it[kind]).sum::<u32>());
        let columns = Vec::from_iter(counts.chunks(steps).map(sums));
        let most = f64::from(columns.iter().map(|column| column[0]).max().unwrap_or(0).max(1));
        let column_s = STEP.as_secs_f64() * steps as f64;
        for (at, [acknowledged, failed]) in columns.into_iter().enumerate() {
            let (left, right) = (self.x(column_s * at as f64), self.x(column_s * (at + 1) as f64));
            let top = bottom - SENDS_HEIGHT * f64::from(acknowledged) / most;
            self.svg.rect("other", (left, top), (right, bottom), None);
            if failed > 0 {
                let title = format!("{failed} {below_name}");
                self.svg.rect("failed", (left, bottom + 4.0), (right, bottom + BAR), Some(&title));
            }
        }
        self.svg.line("base", (LEFT, bottom), (RIGHT, bottom));
        let rate = format!("{:.0} a second", most / column_s);
        for (class, above, text) in [
            ("tick", SENDS_HEIGHT - 8.0, &*rate),
            ("", SENDS_HEIGHT / 2.0, above_name),
            ("", 3.0 - BAR, below_name),
        ] {
            self.svg.text(class, Anchor::End, (LEFT - 8.0, bottom - above), text);
        }
    }
}
