//! Draws log-log line charts as SVG, in colors that are legible on light and dark backgrounds.

use std::fmt::Write as _;

/// A line in a chart: its name and the time in seconds at each size.
pub struct Curve<'a> {
    pub name: &'a str,
    pub points: Vec<(f64, f64)>,
}

const SIZE: (f64, f64) = (640.0, 280.0);
/// The plot area: left, top, right, bottom.
const AREA: (f64, f64, f64, f64) = (60.0, 16.0, 450.0, 230.0);
const COLORS: [&str; 3] = ["#2f81f7", "#d4700f", "#2da44e"];
/// The minimum vertical distance between line labels.
const LINE: f64 = 18.0;

/// Returns the chart as SVG. All sizes and times must be positive.
pub fn svg(axis_label: &str, curves: &[Curve<'_>]) -> String {
    let all = || curves.iter().flat_map(|curve| &curve.points);
    let bounds = |values: &mut dyn Iterator<Item = f64>| {
        values.fold((f64::MAX, f64::MIN), |(low, high), value| {
            (low.min(value), high.max(value))
        })
    };
    let sizes = bounds(&mut all().map(|point| point.0.log10()));
    let times = bounds(&mut all().map(|point| point.1.log10()));
    let (min_exponent, max_exponent) = (times.0.floor(), times.1.ceil());
    let (left, top, right, bottom) = AREA;
    let x = |size: f64| left + (size.log10() - sizes.0) / (sizes.1 - sizes.0) * (right - left);
    let y = |time: f64| {
        bottom - (time.log10() - min_exponent) / (max_exponent - min_exponent) * (bottom - top)
    };
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {} {}\" role=\"img\" aria-label=\"CPU time by \
         {axis_label}\" font-family=\"sans-serif\" font-size=\"12\" fill=\"#6e7781\">\n",
        SIZE.0, SIZE.1
    );
    // Writing to a `String` cannot fail.
    let mut add = |element: String| {
        let _ = writeln!(svg, "{element}");
    };
    let mut time = 10_f64.powf(min_exponent);
    while time.log10() < max_exponent + 0.5 {
        let at = y(time);
        add(format!(
            "<path d=\"M{left} {at:.1}H{right}\" stroke=\"#8b949e\" stroke-opacity=\".3\"/>\
             <text x=\"{:.0}\" y=\"{:.1}\" text-anchor=\"end\">{}</text>",
            left - 8.0,
            at + 4.0,
            format_seconds(time)
        ));
        time *= 10.0;
    }
    let ticks = curves.first().map(|curve| curve.points.as_slice());
    for (size, _) in ticks.unwrap_or_default() {
        add(format!(
            "<text x=\"{:.1}\" y=\"{:.0}\" text-anchor=\"middle\">{size}</text>",
            x(*size),
            bottom + 18.0
        ));
    }
    add(format!(
        "<text x=\"{:.0}\" y=\"{:.0}\" text-anchor=\"middle\">{axis_label}</text>",
        f64::midpoint(left, right),
        bottom + 38.0
    ));
    // Place each label at the end of its line, and move it down if it would overlap another label.
    let mut ends: Vec<(f64, usize)> = curves
        .iter()
        .enumerate()
        .map(|(index, curve)| (curve.points.last().map_or(top, |last| y(last.1)), index))
        .collect();
    ends.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut free = f64::MIN;
    for (end, index) in ends {
        let (Some(curve), Some(color)) = (curves.get(index), COLORS.get(index % COLORS.len()))
        else {
            continue;
        };
        let at = |point: &(f64, f64)| format!("{:.1} {:.1}", x(point.0), y(point.1));
        let path: Vec<String> = curve.points.iter().map(at).collect();
        add(format!(
            "<path d=\"M{}\" stroke=\"{color}\" stroke-width=\"2\" fill=\"none\"/>",
            path.join("L")
        ));
        let name = end.max(free);
        free = name + LINE;
        add(format!(
            "<text x=\"{:.0}\" y=\"{:.1}\" fill=\"{color}\">{}</text>",
            right + 10.0,
            name + 4.0,
            curve.name
        ));
    }
    svg + "</svg>\n"
}

/// Formats a time with three significant digits and a unit.
pub fn format_seconds(seconds: f64) -> String {
    let (value, unit) = match seconds {
        0.9995.. => (seconds, "s"),
        0.000_999_5.. => (seconds * 1e3, "ms"),
        _ => (seconds * 1e6, "µs"),
    };
    let digits = match value {
        99.95.. => 0,
        9.995.. => 1,
        _ => 2,
    };
    let text = format!("{value:.digits$}");
    let text = if text.contains('.') {
        text.trim_end_matches('0').trim_end_matches('.')
    } else {
        &text
    };
    format!("{text} {unit}")
}
