// The German texts of periods, plots and the logbook.

export default {
  "There are too few values in this time for a plot.": "Für ein Diagramm gibt es in dieser Zeit zu wenige Werte.",
  "High": "Höchstwert",
  "Low": "Tiefstwert",
  "Plot of {name}": "Verlauf von {name}",
};
