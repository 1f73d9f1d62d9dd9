// The German texts of periods, plots and the logbook.

export default {
  "There are too few values in this time for a plot.": "Für ein Diagramm gibt es in dieser Zeit zu wenige Werte.",
  "High": "Höchstwert",
  "Low": "Tiefstwert",
  "Plot of {name}": "Verlauf von {name}",
  "Yesterday": "Gestern",
  "Range": "Von–bis",
  "Show": "Anzeigen",
  "Last hour": "Letzte Stunde",
  "Last 24 hours": "Letzte 24 Stunden",
  "Last 7 days": "Letzte 7 Tage",
  "Last 10 years": "Letzte 10 Jahre",
  "time of day (optional)": "Uhrzeit (optional)",
  "The period must end after it begins.": "Das Ende muss nach dem Anfang liegen.",
  "Previous period": "Vorheriger Zeitraum",
  "Next period": "Nächster Zeitraum",
  "Compare with": "Vergleichen mit",
  "No comparison": "Kein Vergleich",
  "Period before": "Zeitraum davor",
  "A year earlier": "Vorjahr",
  "Download CSV": "CSV laden",
  "This is too much for one file. Choose a shorter period.":
    "Das ist zu viel für eine Datei. Wähle einen kürzeren Zeitraum.",
};
